"""The judges must object to what a correct database never shows them."""

from decimal import Decimal
from unittest import TestCase

from . import counts
from .answers import break_ties, difference
from .report import Results
from .usage import Usage


class Judges(TestCase):
    def test_only_floats_and_padding_may_differ(self) -> None:
        self.assertIsNone(difference([(Decimal(1) / 3, "a ", None)], [(1 / 3, "a", None)]))
        pairs = [(Decimal("1e12"), Decimal("1000000000000.01")), (Decimal(1), 1.00001), ("a", "a "), (None, 0)]
        for own, other in pairs:
            self.assertIsNotNone(difference([(own,)], [(other,)]), own)

    def test_the_shape_and_the_order_count(self) -> None:
        self.assertIsNotNone(difference([(1,)], []))
        self.assertIsNotNone(difference([(1,)], [(1, 2)]))
        self.assertIsNotNone(difference([(1,), (2,)], [(2,), (1,)]))
        self.assertEqual(break_ties([(3, 9), (2, 9), (1, 8), (0, 9)], 1), [(2, 9), (3, 9), (1, 8), (0, 9)])

    def test_counts_may_move_a_little(self) -> None:
        for rows, problems in [(800, 1), (900, 0), (1100, 0), (1200, 1)]:
            self.assertEqual(len(counts.differences({"1": {"rows": 1000}}, {"1": {"rows": rows}})), problems)

    def test_a_failed_query_leaves_no_mean(self) -> None:
        results = Results("query", "ms", ["peer"], {"1": {"orrery": Usage(1, 9, 9), "peer": Usage(4, 9, 9)}})
        self.assertEqual(results.summary("peer"), {"geometric_mean": 0.25, "median": 0.25, "least": 0.25, "most": 0.25})
        results.usages["2"] = {"peer": Usage(1, 1, 1)}
        self.assertIsNone(results.summary("peer"))
