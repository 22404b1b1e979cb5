"""The runner of tutorials repeats only the commands that read."""

import pytest

from tests.helpers.tutorials import reading_lines


@pytest.mark.parametrize(
    ("line", "is_repeated"),
    [
        ("kubectl get pods", True),
        ("minik8s kubectl rollout status deployment/web", True),
        ('curl -sS "http://$SERVICE_IP"', True),
        ("kubectl rollout restart deployment/web", False),
        ("minik8s fault cut leader --for 20s", False),
        ("minik8s status && minik8s down", False),
        ("./orders.py | minik8s verify -", False),
        ("cd minik8s-examples", False),
    ],
)
def test_line_is_repeated_only_if_it_changes_nothing(line: str, is_repeated: bool) -> None:
    assert reading_lines(f"{line}\n") == (f"{line}\n" if is_repeated else "")
