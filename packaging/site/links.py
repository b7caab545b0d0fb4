"""Links of the site: mkdocs calls these functions.

The pages are written to be read in the repository, where they also link to files outside docs. The
site names such a file by its path. TestLinks in packaging finds dead links.
"""

import os
import re

LINK = re.compile(r"\[([^\]]*)\]\(([^)#\s]*)(?:#([^)\s]*))?\)")


def anchor(text, separator="-"):
    """The anchor that GitHub gives a heading."""
    return re.sub(r"[^\w\- ]", "", text.strip().lower()).replace(" ", separator)


def resolve(page, target):
    """The file to which a link of a page leads."""
    return os.path.normpath(os.path.join(os.path.dirname(page), target)) if target else page


def on_config(config):
    config["mdx_configs"].setdefault("toc", {})["slugify"] = anchor
    return config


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
