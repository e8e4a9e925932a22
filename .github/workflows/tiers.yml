# The tiers that .ci/run leaves out, every night and before a release.  docs/internals/testing.md describes them.
name: Slow tests

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
  workflow_call: # A release.

permissions:
  contents: read

jobs:
  tier:
    strategy:
      fail-fast: false
      matrix:
        suite: [interop, deploy, newest, stress, old-kernel, old-tests, mutations, tsan, soak, benchmarks,
                # The quick tier and the end-to-end tests again, alongside busy processes, to find flaky tests.
                '--repeat 20', '--repeat 2 e2e']
    permissions:
      contents: read
    uses: ./.github/workflows/tests.yml
    with:
      suite: ${{ matrix.suite }}
