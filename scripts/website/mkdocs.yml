# The settings of the documentation site, which scripts/website.sh builds. hooks.py makes the navigation.
site_name: peerage
site_description: A distributed cache inside your Python web workers
docs_dir: ../../docs
site_dir: ../../build/site
# Pages are plain files, so the site also works when it is opened from the disk.
use_directory_urls: false
# hooks.py adds the index under another name, since the README is the home page. The guides show the code of the examples.
exclude_docs: |
  /README.md
  /examples/
strict: true
hooks: [hooks.py]
extra_css: [site.css]

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false       # The site loads nothing from other hosts.
  logo: icon.svg
  favicon: icon.svg
  features: [content.code.copy, navigation.footer, navigation.top, search.highlight, toc.integrate]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: white
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: black

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
