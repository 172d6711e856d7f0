"""Inner loops that compute on several float32 values at once, and keep them in registers.

A function that is decorated with `generated` runs once, while numba compiles its caller, and
computes nothing: each operation on `Lanes` writes one instruction of the kernel. So a Python loop
in it is unrolled, and a Python variable is a register. What depends on the data is written with
`Code.loop`, `Code.when` and `Variable`. No index is checked.

LLVM maps the lanes onto the vector registers that the processor has, of whatever width. Only this
file knows LLVM's instructions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from functools import wraps
from typing import Any

from llvmlite import ir
from numba import types
from numba.core import cgutils
from numba.extending import intrinsic

LANES = 16
HALF_LANES = LANES // 2

# What the compiler may do to the arithmetic. FUSED: a product and a sum may become one instruction.
# APPROXIMATE: roots and quotients may also be off by a few bits, and all values must be finite.
FUSED = ("contract",)
APPROXIMATE = (*FUSED, "nnan", "ninf", "nsz", "arcp", "afn")

_FLOAT, _INT32, _INT64 = ir.FloatType(), ir.IntType(32), ir.IntType(64)
_FLOATS, _INTEGERS = ir.VectorType(_FLOAT, LANES), ir.VectorType(_INT32, LANES)
_FLOAT_BYTES = 4
_MANTISSA_BITS, _BITS_OF_ONE = 23, 0x3F800000  # of a float32


def generated(flags: tuple[str, ...]) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Decorate a function that writes a part of a kernel; only compiled code can call it.

    Its first parameter is the `Code`, which callers leave out. Their float32 arrays arrive as
    `FloatArray`, int64 arrays as `IndexArray`, and integers as `Index`, also within tuples.
    """

    def decorate(write: Callable[..., None]) -> Callable[..., None]:
        @wraps(write)
        def declare(typing_context: Any, *argument_types: Any) -> tuple[Any, Callable]:
            def generate(context: Any, builder: ir.IRBuilder, _: Any, values: Any) -> None:
                code = Code(builder, flags)
                pairs = zip(argument_types, values, strict=True)
                write(code, *(_wrap_argument(code, context, *pair) for pair in pairs))

            return types.void(*argument_types), generate

        return intrinsic(declare)

    return decorate


def _wrap_argument(code: Code, context: Any, kind: Any, value: ir.Value) -> Any:
    if isinstance(kind, types.Integer):
        return Index(code, context.cast(code.builder, value, kind, types.int64))
    if isinstance(kind, types.BaseTuple):
        items = cgutils.unpack_tuple(code.builder, value)
        return tuple(_wrap_argument(code, context, *pair) for pair in zip(kind, items, strict=True))
    wrappers = {types.float32: FloatArray, types.int64: IndexArray}
    if not (isinstance(kind, types.Array) and kind.layout == "C" and kind.dtype in wrappers):
        raise TypeError(f"Lanes need a contiguous array of float32 or int64, and not {kind}.")
    return wrappers[kind.dtype](code, context.make_array(kind)(context, code.builder, value).data)


@dataclass(frozen=True)
class Code:
    """The kernel that is being written."""

    builder: ir.IRBuilder
    flags: tuple[str, ...]

    def lanes(self, value: Lanes | float) -> Lanes:
        """Return a number in all lanes; lanes are returned as they are."""
        return value if isinstance(value, Lanes) else Lanes(self, _FLOATS([float(value)] * LANES))

    def variable(self) -> Variable:
        """Return a new variable that contains zeros."""
        return Variable(self, cgutils.alloca_once_value(self.builder, self.lanes(0).value))

    @contextmanager
    def loop(self, start: Index | int, stop: Index) -> Iterator[Index]:
        """Repeat the block for each index from `start` to before `stop`."""
        with cgutils.for_range(self.builder, stop.value, _int64(start)) as loop:
            yield Index(self, loop.index)

    def when(self, condition: ir.Value, likely: bool | None = None) -> AbstractContextManager:
        """Run the block only if a comparison of indices is true."""
        return self.builder.if_then(condition, likely=likely)

    def forget_loads(self) -> None:
        """Make the kernel load again what it needs after this, instead of keeping it."""
        self.builder.asm(ir.FunctionType(ir.VoidType(), []), "", "~{memory}", [], True)


@dataclass(frozen=True)
class Lanes:
    """`LANES` values in registers; each operator emits one instruction."""

    code: Code
    value: ir.Value

    def __add__(self, other: Lanes | float) -> Lanes:
        return self._combine(self.code.builder.fadd, other)

    def __sub__(self, other: Lanes | float) -> Lanes:
        return self._combine(self.code.builder.fsub, other)

    def __rsub__(self, other: float) -> Lanes:
        return self.code.lanes(other) - self

    def __mul__(self, other: Lanes | float) -> Lanes:
        return self._combine(self.code.builder.fmul, other)

    def __truediv__(self, other: Lanes | float) -> Lanes:
        return self._combine(self.code.builder.fdiv, other)

    def __rtruediv__(self, other: float) -> Lanes:
        return self.code.lanes(other) / self

    def __lt__(self, other: Lanes | float) -> Lanes:
        """Return a condition for `where`."""
        code = self.code
        limit = code.lanes(other).value
        return Lanes(code, code.builder.fcmp_ordered("<", self.value, limit, flags=code.flags))

    def __abs__(self) -> Lanes:
        return self._call("fabs")

    def sqrt(self) -> Lanes:
        """Return the square roots."""
        return self._call("sqrt")

    def at_least(self, lowest: Lanes | float) -> Lanes:
        """Return the larger of two values in each lane."""
        return where(self < lowest, lowest, self)

    def polynomial(self, *coefficients: Lanes | float) -> Lanes:
        """Return a polynomial of the values; the coefficient of the highest power comes first."""
        total = self.code.lanes(coefficients[0])
        for coefficient in coefficients[1:]:
            total = total * self + coefficient
        return total

    def mantissa_and_exponent(self) -> tuple[Lanes, Lanes]:
        """Return m from 1 to 2 and a whole e, such that positive values are m 2**e."""
        builder = self.code.builder
        one = _INTEGERS([_BITS_OF_ONE] * LANES)
        bits = builder.bitcast(self.value, _INTEGERS)
        exponent = builder.ashr(builder.sub(bits, one), _INTEGERS([_MANTISSA_BITS] * LANES))
        fraction = builder.and_(bits, _INTEGERS([2**_MANTISSA_BITS - 1] * LANES))
        mantissa = builder.bitcast(builder.or_(fraction, one), _FLOATS)
        return Lanes(self.code, mantissa), Lanes(self.code, builder.sitofp(exponent, _FLOATS))

    def swap_halves(self) -> Lanes:
        """Return the second half of the lanes, followed by the first."""
        return _pick(self.code, self.value, [*range(HALF_LANES, LANES), *range(HALF_LANES)])

    def _combine(self, emit: Callable, other: Lanes | float) -> Lanes:
        code = self.code
        return Lanes(code, emit(self.value, code.lanes(other).value, flags=code.flags))

    def _call(self, name: str) -> Lanes:
        builder = self.code.builder
        kind = ir.FunctionType(_FLOATS, [_FLOATS])
        function = cgutils.get_or_insert_function(builder.module, kind, f"llvm.{name}.v{LANES}f32")
        return Lanes(self.code, builder.call(function, [self.value], fastmath=self.code.flags))


def where(condition: Lanes, if_true: Lanes | float, if_false: Lanes | float) -> Lanes:
    """Choose between two values in each lane, as `numpy.where` does."""
    code = condition.code
    choices = code.lanes(if_true).value, code.lanes(if_false).value
    return Lanes(code, code.builder.select(condition.value, *choices))


@dataclass(frozen=True)
class ComplexLanes:
    """A complex number in each lane."""

    real: Lanes
    imag: Lanes

    def __mul__(self, other: ComplexLanes) -> ComplexLanes:
        real = self.real * other.real - self.imag * other.imag
        imag = self.real * other.imag + self.imag * other.real
        return ComplexLanes(real, imag)

    def plus_product(self, one: ComplexLanes, other: ComplexLanes) -> ComplexLanes:
        """Return self + one * other, in an order that needs only four fused instructions."""
        real = self.real + one.real * other.real - one.imag * other.imag
        imag = self.imag + one.real * other.imag + one.imag * other.real
        return ComplexLanes(real, imag)


class Variable:
    """Lanes that keep their values from one pass of a `Code.loop` to the next."""

    def __init__(self, code: Code, address: ir.Value) -> None:
        self._code = code
        self._address = address

    @property
    def lanes(self) -> Lanes:
        """The values that were last assigned."""
        return Lanes(self._code, self._code.builder.load(self._address))

    @lanes.setter
    def lanes(self, lanes: Lanes) -> None:
        self._code.builder.store(lanes.value, self._address)


@dataclass(frozen=True)
class Index:
    """An integer that is known only when the kernel runs; comparisons are for `Code.when`."""

    code: Code
    value: ir.Value

    def __add__(self, other: Index | int) -> Index:
        return Index(self.code, self.code.builder.add(self.value, _int64(other)))

    def __sub__(self, other: Index | int) -> Index:
        return Index(self.code, self.code.builder.sub(self.value, _int64(other)))

    def __mul__(self, other: Index | int) -> Index:
        return Index(self.code, self.code.builder.mul(self.value, _int64(other)))

    def __le__(self, other: Index) -> ir.Value:
        return self.code.builder.icmp_signed("<=", self.value, other.value)

    def __lt__(self, other: Index) -> ir.Value:
        return self.code.builder.icmp_signed("<", self.value, other.value)

    def repeated(self) -> Lanes:
        """Return the integer as a float in all lanes."""
        return _broadcast(self.code, self.code.builder.sitofp(self.value, _FLOAT))


@dataclass(frozen=True)
class IndexArray:
    """A contiguous int64 array, read as if it were flat."""

    code: Code
    data: ir.Value

    def __getitem__(self, index: Index | int) -> Index:
        builder = self.code.builder
        return Index(self.code, builder.load(builder.gep(self.data, [_int64(index)])))


@dataclass(frozen=True)
class FloatArray:
    """A contiguous float32 array, read and written as if it were flat."""

    code: Code
    data: ir.Value

    def starting_at(self, start: Index | int) -> FloatArray:
        """Return a view of the values from `start` on."""
        return replace(self, data=self.code.builder.gep(self.data, [_int64(start)]))

    def lanes(self, start: Index | int) -> Lanes:
        """Load the values from `start` on."""
        return Lanes(self.code, self._load(start, _FLOATS))

    def repeated(self, index: Index | int) -> Lanes:
        """Load one value into all lanes."""
        return _broadcast(self.code, self._load(index, _FLOAT))

    def repeated_complex(self, index: int) -> ComplexLanes:
        """Load one complex number into all lanes, where real and imaginary parts alternate."""
        return ComplexLanes(self.repeated(2 * index), self.repeated(2 * index + 1))

    def repeated_half(self, start: Index | int) -> Lanes:
        """Load `HALF_LANES` values from `start` on into both halves of the lanes."""
        half = self._load(start, ir.VectorType(_FLOAT, HALF_LANES))
        return _pick(self.code, half, 2 * list(range(HALF_LANES)))

    def store(self, start: Index | int, lanes: Lanes) -> None:
        """Write values from `start` on."""
        self.code.builder.store(lanes.value, self._address(start, _FLOATS), align=_FLOAT_BYTES)

    def add(self, start: Index | int, lanes: Lanes) -> None:
        """Add to the values from `start` on."""
        self.store(start, self.lanes(start) + lanes)

    def _load(self, start: Index | int, kind: ir.Type) -> ir.Value:
        return self.code.builder.load(self._address(start, kind), align=_FLOAT_BYTES)

    def _address(self, start: Index | int, kind: ir.Type) -> ir.Value:
        return self.code.builder.bitcast(self.starting_at(start).data, kind.as_pointer())


def _int64(index: Index | int) -> ir.Value:
    return index.value if isinstance(index, Index) else _INT64(index)


def _broadcast(code: Code, value: ir.Value) -> Lanes:
    in_first_lane = code.builder.insert_element(_FLOATS(None), value, _INT32(0))
    return _pick(code, in_first_lane, [0] * LANES)


def _pick(code: Code, vector: ir.Value, positions: list[int]) -> Lanes:
    return Lanes(code, code.builder.shuffle_vector(vector, vector, _INTEGERS(positions)))
