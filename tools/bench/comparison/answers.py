"""Decides whether two databases have given the same answer."""

import math
from decimal import Decimal
from itertools import groupby

from .systems import Rows


def difference(own: Rows, other: Rows) -> str | None:
    if len(own) != len(other):
        return f"{len(own)} rows and {len(other)}"
    for number, (left, right) in enumerate(zip(own, other, strict=True), start=1):
        if len(left) != len(right) or not all(map(is_same, left, right)):
            return f"row {number} is {left} and {right}"
    return None


def is_same(own: object, other: object) -> bool:
    # DuckDB divides with floats, and does not pad CHAR.
    if isinstance(own, Decimal) and isinstance(other, float):
        return math.isclose(own, other, rel_tol=1e-9)
    if isinstance(own, str) and isinstance(other, str):
        return other in (own, own.rstrip(" "))
    return own == other


def break_ties(rows: Rows, column: int) -> Rows:
    """Sorts the neighbours that are equal in `column`."""
    return [row for _, tied in groupby(rows, key=lambda row: row[column]) for row in sorted(tied, key=repr)]
