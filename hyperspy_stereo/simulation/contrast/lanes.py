"""Arithmetic on several float32 values at once, for the code that a numba intrinsic generates.

LLVM maps the lanes onto the vector registers that the processor has, of whatever width.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from llvmlite import ir
from numba import types
from numba.extending import intrinsic

LANES = 16
_VECTOR = ir.VectorType(ir.FloatType(), LANES)
_INDEX = ir.IntType(32)
_FUSED = ("contract",)  # a product and a sum may become one instruction
_FLOAT_BYTES = 4


@dataclass(frozen=True)
class Lanes:
    """`LANES` values in registers; each operator emits one instruction."""

    builder: ir.IRBuilder
    value: ir.Value

    def __add__(self, other: Lanes) -> Lanes:
        return Lanes(self.builder, self.builder.fadd(self.value, other.value, flags=_FUSED))

    def __sub__(self, other: Lanes) -> Lanes:
        return Lanes(self.builder, self.builder.fsub(self.value, other.value, flags=_FUSED))

    def __mul__(self, other: Lanes) -> Lanes:
        return Lanes(self.builder, self.builder.fmul(self.value, other.value, flags=_FUSED))


class FloatArray:
    """An argument of an intrinsic that is a contiguous float32 array; no index is checked."""

    def __init__(self, context: Any, builder: ir.IRBuilder, array_type: Any, array: Any) -> None:
        if array_type.layout != "C" or str(array_type.dtype) != "float32":
            raise TypeError(f"Lanes need a contiguous float32 array, and not {array_type}.")
        self._builder = builder
        self._data = context.make_array(array_type)(context, builder, array).data

    def lanes(self, start: int | ir.Value) -> Lanes:
        """Load the values from `start` on."""
        return Lanes(self._builder, self._builder.load(self._address(start), align=_FLOAT_BYTES))

    def repeated(self, index: int) -> Lanes:
        """Load one value into all lanes."""
        builder = self._builder
        return _broadcast(builder, builder.load(builder.gep(self._data, [_INDEX(index)])))

    def zeros(self) -> Lanes:
        """Return lanes to begin a sum with; negative zeros, whose addition the compiler drops."""
        return Lanes(self._builder, _VECTOR([-0.0] * LANES))

    def store(self, start: int | ir.Value, lanes: Lanes) -> None:
        """Write values from `start` on."""
        self._builder.store(lanes.value, self._address(start), align=_FLOAT_BYTES)

    def _address(self, start: int | ir.Value) -> ir.Value:
        first = self._builder.gep(self._data, [_INDEX(start) if isinstance(start, int) else start])
        return self._builder.bitcast(first, _VECTOR.as_pointer())


def _broadcast(builder: ir.IRBuilder, value: ir.Value) -> Lanes:
    first = builder.insert_element(_VECTOR(None), value, _INDEX(0))
    from_first_lane = ir.VectorType(_INDEX, LANES)(None)
    return Lanes(builder, builder.shuffle_vector(first, first, from_first_lane))


@intrinsic
def add_scaled_lanes(typing_context, target, target_start, source, source_start, factor):
    """Add `LANES` values of a source, times a factor, to those of a target."""

    def generate(context, builder, signature, arguments):
        sums = FloatArray(context, builder, target, arguments[0])
        values = FloatArray(context, builder, source, arguments[2])
        scaled = values.lanes(arguments[3]) * _broadcast(builder, arguments[4])
        sums.store(arguments[1], sums.lanes(arguments[1]) + scaled)

    return types.void(target, types.intp, source, types.intp, types.float32), generate
