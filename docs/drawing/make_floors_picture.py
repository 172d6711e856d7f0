"""Draw the floors of the package from the contract in pyproject.toml."""

import tomllib
from pathlib import Path

DOCS = Path(__file__).parents[1]
WIDTH, FLOOR_HEIGHT, GAP = 720, 32, 6  # px
COLOURS = [
    *("#fde9c8", "#fbdcc4", "#f9d5c9", "#f7cfd0", "#f5d5de"),
    *("#e4d7ee", "#d9dbf2", "#cfe0f3", "#cbe9e4", "#dcefd0"),
]


def main() -> None:
    project = tomllib.loads((DOCS.parent / "pyproject.toml").read_text(encoding="utf-8"))
    floors = project["tool"]["importlinter"]["contracts"][0]["layers"]
    shapes = []
    for number, (floor, colour) in enumerate(zip(floors, COLOURS, strict=True)):
        rooms, top = floor.split("|"), number * (FLOOR_HEIGHT + GAP)
        width = (WIDTH + GAP) / len(rooms)
        for place, room in enumerate(rooms):
            left, names = place * width, " \u2003 ".join(name.strip() for name in room.split(":"))
            box = f'x="{left:.0f}" y="{top}" width="{width - GAP:.0f}" height="{FLOOR_HEIGHT}"'
            middle = f'x="{left + (width - GAP) / 2:.0f}" y="{top + FLOOR_HEIGHT / 2 + 6:.0f}"'
            shapes.append(f'<rect {box} rx="6" fill="{colour}"/><text {middle}>{names}</text>')
    height = len(floors) * (FLOOR_HEIGHT + GAP) - GAP
    size = f'width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
    font = 'font-family="sans-serif" font-size="17" text-anchor="middle"'
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" {size} {font}>', *shapes, "</svg>", ""]
    (DOCS / "pictures" / "floors.svg").write_text("\n".join(lines), encoding="utf-8")


if __name__ == "__main__":
    main()
