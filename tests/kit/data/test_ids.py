"""Identifiers of the right form, and others each time."""

import random
import re
import uuid

from minik8s.kit.data import ids


def test_uids_are_random_uuids():
    rng = random.Random(1)
    made = [ids.new_uuid(rng) for _ in range(100)]
    assert len(set(made)) == 100
    assert {(uuid.UUID(each).version, uuid.UUID(each).variant) for each in made} == {(4, uuid.RFC_4122)}


def test_generated_name_suffixes_are_five_random_characters_without_vowels():
    rng = random.Random(1)
    made = [ids.random_name_suffix(rng) for _ in range(100)]
    assert len(set(made)) == 100
    assert all(re.fullmatch("[bcdfghjklmnpqrstvwxz2456789]{5}", each) for each in made)
