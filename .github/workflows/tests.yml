# The suites of .ci/run as parallel jobs, or one suite of tests/run if another workflow names one.  It runs on Debian 13;
# the deploy tier creates root file systems of the other releases.
name: Tests

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch: # Any other branch.
  workflow_call:
    inputs:
      suite:
        description: The arguments of tests/run, such as a tier or suite, to run instead of .ci/run
        type: string
        default: ''

permissions:
  contents: read

concurrency: # A pull request is tested as it is now; all else to its end.
  group: tests-${{ github.event_name == 'pull_request' && github.ref || github.run_id }}-${{ inputs.suite }}
  cancel-in-progress: true

defaults:
  run:
    shell: bash # Unlike the default, it notices what fails before a pipe.

jobs:
  run:
    strategy:
      fail-fast: false
      matrix:
        suites: >-
          ${{ fromJSON(inputs.suite && format('["{0}"]', inputs.suite) ||
          '["unit model sim smoke old-kernel-short", "lint", "asan-unit", "e2e"]') }}
    name: ${{ matrix.suites }}
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    container:
      image: debian:13
      # The tests mount, run a systemd and containers, wait for the end of processes that nobody else waits for, and keep
      # the data of mounts in /dev/shm.
      options: --privileged --init --shm-size 2g
      volumes:
        # The tests' own containers can't have their files on those of a container.
        - tmp:/tmp
        - var-tmp:/var/tmp
        - /usr/local/lib/android:/unused
    steps:
      - name: Make room on the runner # Some have 13 GB left, and nobody needs its Android.
        run: rm -rf /unused/*
      - name: Install git
        run: apt-get update -q && apt-get install -q -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # Tests build the previous release from the history.
          persist-credentials: false
      - run: .ci/container
      - name: Restore the caches of the compiler and of clang-tidy
        uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/holdfast/clang-tidy
          key: compiler-${{ matrix.suites }}-${{ github.sha }}
          restore-keys: compiler-${{ matrix.suites }}-
      - uses: ./.github/actions/toolchain
      - name: Run the tests
        run: read -r -a suites <<<"$SUITES" && tests/run "${suites[@]}"
        timeout-minutes: 85
        env:
          SUITES: ${{ matrix.suites }}
          CCACHE_MAXSIZE: 1G # GitHub keeps 10 GB of caches for a repository.
          HOLDFAST_TEST_KEEP: cases # That failed; "1" would keep whole systems.
      - name: Gather what may tell why
        if: failure()
        run: .ci/remains remains
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure()
        with:
          name: remains-${{ matrix.suites }}
          path: remains
          retention-days: 14
