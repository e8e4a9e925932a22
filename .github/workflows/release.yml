# What a tag like v0.2.0 sets off: docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ['v*']

permissions: {}

defaults:
  run:
    shell: bash # Unlike the default, it notices what fails before a pipe.

concurrency:
  group: release # Releases run one at a time, because each compares its version with the earlier ones.
  queue: max # By default, GitHub keeps one pending run and cancels it when the next tag is pushed.

jobs:
  tag:
    name: Check the tag
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    outputs:
      newest: ${{ steps.tag.outputs.newest }}
      image_tags: ${{ steps.tag.outputs.image_tags }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # All tags.
          persist-credentials: false
      - id: tag
        run: packaging/release/tag "$GITHUB_REF_NAME" | tee -a "$GITHUB_OUTPUT"

  tests:
    needs: tag
    permissions:
      contents: read
    uses: ./.github/workflows/tests.yml

  slow-tests:
    needs: tag
    permissions:
      contents: read
    uses: ./.github/workflows/tiers.yml

  source:
    name: Source tarball
    needs: tag
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: debian:13
    permissions:
      contents: read
    steps:
      - name: Install git
        run: apt-get update -q && apt-get install -q -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      - run: packaging/release/source built
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: built-source
          path: built
          if-no-files-found: error

  clients:
    name: Client packages
    needs: tag
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: debian:13
    permissions:
      contents: read
    steps:
      - name: Install the build tools
        run: |
          apt-get update -q
          apt-get install -q -y --no-install-recommends ca-certificates git python3-pip python3-setuptools python3-wheel \
              default-jdk-headless libgoogle-gson-java
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      - run: packaging/release/clients built "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: built-clients
          path: built
          if-no-files-found: error

  site:
    name: Build the site
    needs: tag
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: debian:13
    permissions:
      contents: read
    steps:
      - name: Install git
        run: apt-get update -q && apt-get install -q -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      - run: tools/deps site
      # The release includes the archive, so the manual of each version stays available.
      - name: Build the archive
        run: |
          name=holdfast-${GITHUB_REF_NAME#v}-manual
          packaging/site/build "$name"
          mkdir built
          tar -czf "built/$name.tar.gz" "$name"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: built-site
          path: built
          if-no-files-found: error

  packages:
    name: Packages for Debian ${{ matrix.debian }}, ${{ matrix.processor }}
    needs: tag
    runs-on: ${{ matrix.processor == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 90
    strategy:
      matrix:
        debian: [12, 13]
        processor: [amd64, arm64]
    container:
      image: debian:${{ matrix.debian }}
      options: --privileged --init
      volumes: ["tmp:/tmp", "var-tmp:/var/tmp"]
    permissions:
      contents: read
    steps:
      - name: Install git
        run: apt-get update -q && apt-get install -q -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # The test upgrades from the latest release, which it builds from the history.
          persist-credentials: false
      - run: .ci/container
      - uses: ./.github/actions/toolchain
      - run: tools/deps deploy
      - run: packaging/release/packages built
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: built-${{ matrix.debian }}-${{ matrix.processor }}
          path: built
          if-no-files-found: error

  image:
    name: Push the image
    needs: [tag, tests, slow-tests, source, clients, site, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
      packages: write
      id-token: write # Who attests is this workflow.
      attestations: write
    outputs:
      name: ${{ steps.push.outputs.name }}
      digest: ${{ steps.push.outputs.digest }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: built-13-*
          path: built
      - name: Push it
        id: push
        env:
          TOKEN: ${{ github.token }}
          TAGS: ${{ needs.tag.outputs.image_tags }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          name=ghcr.io/${GITHUB_REPOSITORY,,}
          digest=$(packaging/release/image "$name" "$TAGS" built/*/holdfast-image_*.tar)
          printf '%s\n' "name=$name" "digest=$digest" >>"$GITHUB_OUTPUT"
      # GitHub attests for public repositories; private ones would need its Enterprise Cloud.
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        if: ${{ !github.event.repository.private }}
        with:
          subject-name: ${{ steps.push.outputs.name }}
          subject-digest: ${{ steps.push.outputs.digest }}

  release:
    name: Make the release
    needs: [tag, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: built-*
          path: built
      - run: packaging/release/files built release
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        if: ${{ !github.event.repository.private }}
        with:
          subject-checksums: release/SHA256SUMS
      - name: Publish it
        env:
          GH_TOKEN: ${{ github.token }}
          IMAGE: ${{ needs.image.outputs.name }}@${{ needs.image.outputs.digest }}
          NEWEST: ${{ needs.tag.outputs.newest }}
        run: |
          packaging/release/notes "$GITHUB_REF_NAME" "$IMAGE" >notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Holdfast ${GITHUB_REF_NAME#v}" \
              --notes-file notes.md --latest="$NEWEST" release/*

  pages:
    name: Publish the site
    needs: [tag, release]
    # A fix for an older version must not replace the newest manual, and a private repository's site can be public.
    if: ${{ needs.tag.outputs.newest == 'true' && !github.event.repository.private }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    # In the repository's settings, Pages must deploy from GitHub Actions, and this environment must allow the tags v*.
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: built-site
          path: built
      - name: Unpack the archive
        run: |
          mkdir site
          tar -xzf built/*.tar.gz -C site --strip-components=1
      - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          name: github-pages-${{ github.run_attempt }} # A rerun fails if it finds two artifacts with one name.
          path: site
      - id: deploy
        uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
        with:
          artifact_name: github-pages-${{ github.run_attempt }}

  go-module:
    name: Tag the Go module
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Push the tag
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          tag=$(packaging/release/go-module "$GITHUB_REF_NAME" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY")
          gh auth setup-git
          git push origin "refs/tags/$tag"
