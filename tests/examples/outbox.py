"""The outbox that the cluster drains for a Spring application."""

import os
from pathlib import Path


def outbox_configuration(folder: Path, database: str, node_group: str, kind: str) -> str:
    """Writes the database's URL into the folder, and returns the section of a JobTracker's configuration."""
    url_file = folder / "outbox.url"
    url_file.write_text(f"{os.environ['DATABASE_URL'].rpartition('/')[0]}/{database}")
    return f'[outbox]\nurl_files = ["shop={url_file}"]\nnode_groups = ["shop={node_group}"]\nkinds = ["shop={kind}"]\n'
