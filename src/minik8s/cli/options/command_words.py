"""Keeps the words of the running command line, so that a message can repeat the command with all its flags."""

import click

_WORDS = "minik8s.command_words"


def remember_command_words(ctx: click.Context, words: list[str]) -> None:
    """Records the words that follow `minik8s`."""
    ctx.meta[_WORDS] = list(words)


def command_words_without(flag: str) -> list[str]:
    """Returns the words that follow `minik8s`, without this flag and its value."""
    kept = []
    words = iter(click.get_current_context().meta.get(_WORDS, ()))
    for word in words:
        if word == flag:
            next(words, None)
        elif not word.startswith(f"{flag}="):
            kept.append(word)
    return kept
