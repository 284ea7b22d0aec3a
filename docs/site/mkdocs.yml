site_name: meshctl
docs_dir: ..
site_dir: ../../build/site
use_directory_urls: false  # so that the links also work when the site is opened from disk
hooks: [hooks.py]
exclude_docs: |
  /site/*
  !/site/tables.css
extra_css: [site/tables.css]
not_in_nav: /repository/

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false
  features: [navigation.tabs, navigation.sections, content.code.copy, search.highlight]

markdown_extensions:
  - footnotes
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}  # the same anchors as on GitHub

nav:
  - Home: README.md
  - Tutorials:
      - tutorial/lab.md
      - tutorial/first-vm.md
  - How-to guides:
      - how-to/README.md
      - Set up:
          - how-to/install.md
          - how-to/installer.md
          - how-to/ssh.md
          - how-to/wiring.md
          - how-to/links.md
          - how-to/witness.md
          - how-to/uplink.md
          - how-to/bgp.md
          - how-to/site.md
          - how-to/storage.md
          - how-to/certify.md
      - Run workloads:
          - how-to/instances.md
          - how-to/guests.md
          - how-to/virtual-machines.md
          - how-to/import-instances.md
          - how-to/access.md
          - how-to/ansible.md
          - how-to/networks.md
          - how-to/tenants.md
      - Monitor:
          - how-to/doctor.md
          - how-to/why.md
          - how-to/page.md
          - how-to/alerts.md
      - Maintain:
          - how-to/editing.md
          - how-to/rehearse.md
          - how-to/reboot.md
          - how-to/shutdown.md
          - how-to/upgrade.md
          - how-to/certificates.md
          - how-to/timers.md
          - how-to/destroy.md
      - Back up and repair:
          - how-to/backup.md
          - how-to/disk.md
          - how-to/hosts.md
          - how-to/recover.md
  - Reference:
      - reference/requirements.md
      - reference/versions.md
      - reference/cli.md
      - reference/topology.md
      - reference/lint.md
      - reference/issues.md
      - reference/alerts.md
      - reference/ports.md
      - reference/installed.md
      - reference/security.md
      - reference/repositories.md
      - reference/archives.md
      - reference/benchmarks.md
      - reference/glossary.md
  - Explanation:
      - explanation/layers.md
      - explanation/routing.md
      - explanation/placement.md
      - explanation/healing.md
      - explanation/half-dead.md
      - explanation/automation.md
      - explanation/locking.md
      - explanation/reliability.md
  - Development:
      - architecture.md
      - development/roles.md
      - development/role-packages.md
      - development/testing.md
      - development/gaps.md
      - development/benchmarks.md
      - development/life.md
      - development/backup.md
      - development/ceph-keys.md
      - development/lab.md
      - development/installer.md
      - development/stock.md
      - development/vagrant.md
      - development/traps.md
      - repository/CONTRIBUTING.md
  - repository/CHANGELOG.md
