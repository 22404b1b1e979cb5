"""Columns as Go's tabwriter lays them out."""

from minik8s.kubectl.output.tabwriter import align_columns


def test_a_column_reaches_over_lines_that_follow_each_other():
    assert align_columns("a\tb\nlonger\tc\n", width_min=0, padding=2) == "a       b\nlonger  c\n"
    assert align_columns("a\tb\nno column\nlonger\tc\n", width_min=0, padding=2) == "a  b\nno column\nlonger  c\n"


def test_widths_are_kept_for_what_comes_later():
    widths: list[int] = []
    assert align_columns("longer\tb\n", remembered=widths) == "longer   b\n"
    assert align_columns("a\tb\n", remembered=widths) == "a        b\n"
