"""Links of the site: mkdocs calls these functions.

The pages are written to be read in the repository, where they also link to files outside docs. The
site names such a file by its path. Every link in every Markdown file must lead to a file, and to a
heading if it names one.
"""

import os
import re

import mkdocs.exceptions

LINK = re.compile(r"\[([^\]]*)\]\(([^)#\s]*)(?:#([^)\s]*))?\)")
FENCED = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)


def anchor(text, separator="-"):
    """The anchor that GitHub gives a heading."""
    return re.sub(r"[^\w\- ]", "", text.strip().lower()).replace(" ", separator)


def prose(path):
    """A page without its blocks of code."""
    with open(path, encoding="utf-8") as file:
        return FENCED.sub("", file.read())


def pages(root):
    """The Markdown files of the repository."""
    for directory, below, names in os.walk(root):
        below[:] = [name for name in below if name not in (".git", "dist")]
        yield from (os.path.join(directory, name) for name in names if name.endswith(".md"))


def resolve(page, target):
    """The file to which a link of a page leads."""
    return os.path.normpath(os.path.join(os.path.dirname(page), target)) if target else page


def dead_links(page):
    for link in LINK.finditer(prose(page)):
        _, target, fragment = link.groups()
        if "://" in target:
            continue
        path = resolve(page, target)
        if not os.path.exists(path):
            yield target
        elif fragment and fragment not in map(anchor, re.findall(r"^#+ (.*)", prose(path), re.MULTILINE)):
            yield f"{target}#{fragment}"


def on_config(config):
    config["mdx_configs"].setdefault("toc", {})["slugify"] = anchor
    return config


def on_pre_build(config):
    root = os.path.dirname(config["docs_dir"])
    dead = [f"{os.path.relpath(page, root)}: {link}" for page in pages(root) for link in dead_links(page)]
    if dead:
        raise mkdocs.exceptions.PluginError("dead links:\n" + "\n".join(sorted(dead)))


def on_page_markdown(markdown, page, config, files):
    """Replaces each link to a file outside docs by the path of the file."""

    def outside(link):
        label, target, _ = link.groups()
        path = resolve(page.file.abs_src_path, target)
        if "://" in target or path.startswith(config["docs_dir"] + os.sep):
            return link[0]
        name = os.path.relpath(path, os.path.dirname(config["docs_dir"]))
        return f"`{name}`" if name.endswith(label) else f"{label} (`{name}`)"

    return LINK.sub(outside, markdown)


def on_post_build(config):
    os.remove(os.path.join(config["site_dir"], "404.html"))  # its links need a domain
