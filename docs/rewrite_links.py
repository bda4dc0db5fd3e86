"""An mdBook preprocessor that makes the relative links of the Markdown pages work in the book.

The pages link to source files by relative path, so that they can be read in a clone. The book does
not contain those files, so this script points such links to the hosted repository. It also
redirects links to README.md, because mdBook renders that page as index.html.
"""

import json
import posixpath
import re
import sys
from pathlib import Path
from typing import Any

REPOSITORY_ROOT = Path(__file__).resolve().parents[1]
RELATIVE_LINK = re.compile(r"(?<=\]\()[\w./-]+(?=[)#])")


def book_link(link: str, page: str, repository: str) -> str:
    """Returns the target that a relative link on this page must have in the book."""
    target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link))

    if target.startswith("../"):
        # mdBook runs this script in the book's directory.
        path = Path(target).resolve().relative_to(REPOSITORY_ROOT)
        return f"{repository}/blob/main/{path.as_posix()}"
    if target == "README.md":
        return link.replace("README.md", "index.md")
    return link


def rewrite(item: Any, repository: str) -> None:
    """Rewrites the links of a chapter and its subchapters. Ignores the titles of parts."""
    if "Chapter" not in item:
        return

    chapter = item["Chapter"]
    chapter["content"] = RELATIVE_LINK.sub(
        lambda link: book_link(link[0], chapter["source_path"], repository), chapter["content"]
    )
    for child in chapter["sub_items"]:
        rewrite(child, repository)


def main() -> None:
    # mdBook first runs `supports RENDERER`, and takes exit code 0 to mean yes.
    if sys.argv[1:2] == ["supports"]:
        return

    context, book = json.load(sys.stdin)
    for item in book["items"]:
        rewrite(item, context["config"]["output"]["html"]["git-repository-url"])
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
