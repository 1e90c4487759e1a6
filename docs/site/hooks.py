"""MkDocs hooks that build the site from Markdown that is written to be read in the repository."""

import logging
import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

REPOSITORY = Path(__file__).resolve().parents[2]

# The pages outside docs/, with their paths in the site.
OUTSIDE_PAGES = {
    "CHANGELOG.md": "reference/changelog.md",
    "CONTRIBUTING.md": "internals/contributing.md",
    "SECURITY.md": "operations/security-policy.md",
    "deploy/README.md": "operations/deployment-samples.md",
}

RELATIVE_LINK = re.compile(r'(?<=\]\()[^)#:"\s]+(?=[#)])')
INDEX_ENTRY = re.compile(r"[|-] \[(?P<title>[^]]+)\]\((?P<target>[^)]+)\)")
CODE_SPAN = re.compile(r"`[^`]*`")

log = logging.getLogger("mkdocs.hooks")


def on_config(config: MkDocsConfig) -> None:
    """Builds the navigation from the index: its headings are sections, and its table rows and list items are pages."""
    nav: list[Any] = [{"Home": "README.md"}]
    part = section = nav
    for line in (REPOSITORY / "docs/README.md").read_text().splitlines():
        if line.startswith("## "):
            part = section = []
            nav.append({line.removeprefix("## "): part})
        elif line.startswith("### "):
            section = []
            part.append({line.removeprefix("### "): section})
        elif entry := INDEX_ENTRY.match(line):
            section.append({entry["title"]: site_path(posixpath.normpath("docs/" + entry["target"]))})
    config.nav = nav


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Adds the pages that are outside docs/."""
    for source, path in OUTSIDE_PAGES.items():
        files.append(File.generated(config, path, abs_src_path=str(REPOSITORY / source)))


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Adapts the links and tables of a page, outside its code blocks."""
    source = Path(str(page.file.abs_src_path)).resolve().relative_to(REPOSITORY).as_posix()
    lines = []
    in_code = False
    for line in markdown.splitlines():
        if line.lstrip().startswith("```"):
            in_code = not in_code
        if in_code:
            lines.append(line)
            continue
        linked = RELATIVE_LINK.sub(lambda link: site_link(link[0], source, config.extra["source_url"]), line)
        lines.append(unescape_pipes(linked))
    return "\n".join(lines)


def site_path(path: str) -> str | None:
    """Returns the site's path for a file of the repository, or None if the site does not include the file."""
    if path.startswith("docs/") and not path.startswith("docs/site/"):
        return path.removeprefix("docs/")
    return OUTSIDE_PAGES.get(path)


def site_link(link: str, source: str, source_url: str) -> str:
    """Converts a relative link in the file source into a link to a page, or to the repository's host."""
    target = posixpath.normpath(posixpath.join(posixpath.dirname(source), link))
    if not (REPOSITORY / target).exists():
        log.warning("%s links to %s, which does not exist", source, target)
    path = site_path(target)
    if path is None:
        return source_url + target
    return posixpath.relpath(path, posixpath.dirname(site_path(source) or "") or ".")


def unescape_pipes(line: str) -> str:
    """Removes the backslash that GitHub needs before a pipe in a table's code span. MkDocs would display it."""
    if not line.startswith("|"):
        return line
    return CODE_SPAN.sub(lambda span: span[0].replace(r"\|", "|"), line)
