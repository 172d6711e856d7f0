"""Draw the signal classes and their methods: ``python docs/drawing/make_signals_picture.py``."""

from pathlib import Path

TARGET = Path(__file__).parents[1] / "pictures" / "signals.svg"
WIDTH, HEIGHT = 800, 415  # px
BOX_WIDTH, BOX_HEIGHT = 170, 34  # px
RECORDING, MAP, RESULT = "#cfe0f3", "#fde9c8", "#dcefd0"
# The centre and the colour of each box.
BOXES = {
    "Diffraction4DStereo": (190, 35, RECORDING),
    "images or segments": (430, 35, "#e6e6e6"),
    "StereoPair": (310, 150, RECORDING),
    "AtomicImage": (660, 150, RECORDING),
    "DislocationMap": (190, 265, MAP),
    "ParticleMap": (430, 265, MAP),
    "ColumnMap": (660, 265, MAP),
    "DislocationNetwork": (190, 380, RESULT),
    "ParticleCloud": (545, 380, RESULT),
}
# Start, end, method, and the side of the arrow on which the method is written.
ARROWS = [
    ("Diffraction4DStereo", "StereoPair", "virtual_stereo()", "left"),
    ("images or segments", "StereoPair", "from_images(), from_segments()", "right"),
    ("StereoPair", "DislocationMap", "detect_dislocations()", "left"),
    ("StereoPair", "ParticleMap", "detect_particles()", "right"),
    ("AtomicImage", "ColumnMap", "detect_columns()", "right"),
    ("DislocationMap", "DislocationNetwork", "reconstruct()", "left"),
    ("ParticleMap", "ParticleCloud", "reconstruct()", "left"),
    ("ColumnMap", "ParticleCloud", "count_atoms().lift()", "right"),
]


def draw_box(name: str) -> str:
    x, y, colour = BOXES[name]
    corner = f'x="{x - BOX_WIDTH / 2}" y="{y - BOX_HEIGHT / 2}"'
    box = f'<rect {corner} width="{BOX_WIDTH}" height="{BOX_HEIGHT}" rx="6" fill="{colour}"/>'
    return f'{box}<text x="{x}" y="{y + 5}" font-size="15" text-anchor="middle">{name}</text>'


def draw_arrow(start: str, end: str, method: str, side: str) -> str:
    start_x, start_y, _ = BOXES[start]
    end_x, end_y, _ = BOXES[end]
    inset = (end_x - start_x) / 5  # keeps two arrows at one box apart
    path = (
        f"M{start_x + inset},{start_y + BOX_HEIGHT / 2} L{end_x - inset},{end_y - BOX_HEIGHT / 2}"
    )
    anchor, offset = ("end", -14) if side == "left" else ("start", 14)
    position = f'x="{(start_x + end_x) / 2 + offset}" y="{(start_y + end_y) / 2 + 4}"'
    arrow = f'<path d="{path}" stroke="#444" stroke-width="1.5" marker-end="url(#head)"/>'
    return f'{arrow}<text {position} font-size="13" text-anchor="{anchor}">{method}</text>'


def main() -> None:
    size = f'width="{WIDTH}" height="{HEIGHT}" viewBox="0 0 {WIDTH} {HEIGHT}"'
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif">',
        '<marker id="head" markerWidth="8" markerHeight="6" refX="8" refY="3" orient="auto">',
        '<path d="M0,0 L8,3 L0,6 z" fill="#444"/></marker>',
        f'<rect width="{WIDTH}" height="{HEIGHT}" fill="white"/>',
        *(draw_box(name) for name in BOXES),
        *(draw_arrow(*arrow) for arrow in ARROWS),
        "</svg>",
    ]
    TARGET.write_text("\n".join(lines) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
