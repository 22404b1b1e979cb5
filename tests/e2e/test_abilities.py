"""The page has what the tests try, and nothing else: test_rootless, test_images and test_containers hold each cell."""

from tests.e2e.abilities import ABILITIES, COLUMNS, table


def test_docs_feature_table_has_a_cell_for_each_pod_ability_and_engine() -> None:
    found = table()
    assert list(found) == list(ABILITIES)
    assert all(list(cells) == list(COLUMNS) for cells in found.values())
    assert {said for cells in found.values() for said in cells.values()} <= {"yes", "no"}
