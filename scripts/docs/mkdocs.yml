# build.sh uses this file beside the output of collect.py, which writes navigation.json and pages/.
INHERIT: navigation.json
docs_dir: pages
site_name: Raftsman
site_description: The manual of Raftsman, a Raft-replicated job scheduler
# Only the page for unknown addresses and the sitemap need it. All other links are relative.
site_url: !ENV RAFTSMAN_SITE_URL

# The site loads nothing from other hosts. A web font or a `repo_url` would make the theme contact Google or GitHub.
theme:
  name: material
  custom_dir: theme
  font: false
  logo: assets/icon.svg
  favicon: assets/icon.svg
  features:
    - content.code.copy
    - navigation.footer
    - navigation.tabs
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: black
      toggle: { icon: material/weather-night, name: Switch to the dark theme }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: black
      toggle: { icon: material/weather-sunny, name: Switch to the light theme }
extra_css: [assets/manual.css]

plugins:
  - search:
      # Splitting at dots finds `scheduler.reclaim_after` by its last part.
      separator: '[\s\-,:=/().]+'
      # The default pipeline drops stop words, so a search for "job did not run" would miss that heading.
      pipeline: [trimmer]

markdown_extensions:
  - sane_lists
  - toc:
      permalink: true
      # These anchors are the same as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format

validation:
  absolute_links: warn
  anchors: warn
  omitted_files: warn
  unrecognized_links: warn
