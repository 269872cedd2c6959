# Copy to .github/workflows/sweep.yml. A pull request gets one short sweep. Each night, a job for each shard sweeps, and one job
# merges what they found. The cache carries the state from night to night. `overwrite` lets a job that is run again replace its
# artifact.
name: sweep
on:
  pull_request:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * *"
permissions:
  contents: read
# Two nights at once would play the same seeds.
concurrency:
  group: sweep-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - run: cargo build --locked --release -p sim
      - run: cp target/release/sim tools/deploy/excuses.txt "$RUNNER_TEMP"
      - uses: actions/upload-artifact@v7
        with:
          name: sim
          overwrite: true
          path: |
            ${{ runner.temp }}/sim
            ${{ runner.temp }}/excuses.txt
  pull-request:
    if: github.event_name == 'pull_request'
    needs: build
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v8
        with: { name: sim }
      # This job saves no cache, so the nights learn nothing from code that is not merged.
      - uses: actions/cache/restore@v5
        with: { path: state, key: "sweep-state-${{ github.run_id }}", restore-keys: sweep-state- }
      - run: |
          chmod +x sim
          ./sim sweep --state state --time-limit 300 --max-failures 10 --excuses excuses.txt \
            --github --github-summary "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: failure()
        with: { name: sweep, path: state, overwrite: true }
  shard:
    if: github.event_name != 'pull_request'
    needs: build
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]
    steps:
      - uses: actions/download-artifact@v8
        with: { name: sim }
      - uses: actions/cache/restore@v5
        with: { path: state, key: "sweep-state-${{ github.run_id }}", restore-keys: sweep-state- }
      - env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
        run: |
          chmod +x sim
          ./sim sweep --state state --time-limit 3600 --shard "$SHARD" --shrink --excuses excuses.txt
      - uses: actions/upload-artifact@v7
        if: always()
        with: { name: "shard-${{ matrix.shard }}", path: state, overwrite: true }
  merge:
    if: always() && github.event_name != 'pull_request' && needs.build.result == 'success'
    needs: [build, shard]
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v8
        with: { name: sim }
      - uses: actions/cache/restore@v5
        with: { path: state, key: "sweep-state-${{ github.run_id }}", restore-keys: sweep-state- }
      - uses: actions/download-artifact@v8
        with: { pattern: "shard-*", path: shards }
      # A single artifact is unpacked without a folder of its own, so the directories are searched for.
      - run: |
          chmod +x sim
          mapfile -t shards < <(find shards -name state.json -exec dirname {} \;)
          ./sim merge --state state "${shards[@]}" --excuses excuses.txt --junit state/junit.xml \
            --github --github-summary "$GITHUB_STEP_SUMMARY"
      - uses: actions/cache/save@v5
        if: always()
        with: { path: state, key: "sweep-state-${{ github.run_id }}-${{ github.run_attempt }}" }
      - uses: actions/upload-artifact@v7
        if: always()
        with: { name: sweep, path: state, overwrite: true }
