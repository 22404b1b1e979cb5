"""Which types fit, and what variables then stand for."""

from minik8s.control.apiserver.cel.types import DYN, INT, NULL, STRING, TIMESTAMP, list_of, map_of, type_variable
from minik8s.control.apiserver.cel.unification import TypeUnifier

A = type_variable("A")


def test_type_variable_binds_to_one_type():
    known = TypeUnifier()
    assert known.unify(list_of(A), list_of(INT))
    assert known.resolve_type(A) == INT
    assert not known.unify(A, STRING)
    assert known.unify(A, DYN)


def test_failed_unification_binds_nothing():
    known = TypeUnifier()
    assert not known.unify_all((A, STRING), (INT, INT))
    assert known.resolve_type(A) == A
    assert known.resolve_type(A, is_final=True) == DYN


def test_recursive_types_are_rejected():
    known = TypeUnifier()
    assert not known.unify(A, list_of(A))


def test_null_is_assignable_only_to_objects_and_time_types():
    known = TypeUnifier()
    assert known.unify(NULL, TIMESTAMP)
    assert not any(known.unify(NULL, kind) for kind in (INT, STRING, list_of(INT), map_of(INT)))


def test_unifying_dyn_with_a_concrete_type_gives_dyn():
    assert TypeUnifier().more_general(list_of(DYN), list_of(INT)) == list_of(DYN)
    assert TypeUnifier().more_general(INT, DYN) == DYN
