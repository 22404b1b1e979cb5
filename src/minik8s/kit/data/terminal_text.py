"""Makes text from users and clusters safe to print on a terminal. Pure."""

from unicodedata import category


def to_printable_line(text: str) -> str:
    """Returns the text as one line, with spaces in place of the characters that could control a terminal."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() or category(char) == "Zs" else " " for char in text)


def to_printable_lines(text: str) -> str:
    """As `to_printable_line`, but keeps the line breaks."""
    return "\n".join(map(to_printable_line, text.split("\n")))
