site_name: The Warren manual
docs_dir: ../../docs
use_directory_urls: false
theme:
  name: null
  custom_dir: theme
  include_search_page: true
  search_index_only: false
plugins: [search]
hooks: [hooks.py]
