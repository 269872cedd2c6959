# Copy to .github/workflows/sweep.yml. One job for each shard, and one that merges what they found. `overwrite` lets a job
# that is run again replace its artifact.
name: sweep
on:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * *"
env:
  SEEDS: 0..100000
  SHARDS: 16
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - run: cargo build --locked --release -p sim
      - uses: actions/upload-artifact@v7
        with: { name: sim, path: target/release/sim, overwrite: true }
  shard:
    needs: build
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]
    steps:
      - uses: actions/download-artifact@v8
        with: { name: sim }
      - run: |
          chmod +x sim
          ./sim sweep --seeds "$SEEDS" --shard "${{ matrix.shard }}/$SHARDS" --out "shard-${{ matrix.shard }}.json"
      - uses: actions/upload-artifact@v7
        if: always()
        with: { name: "shard-${{ matrix.shard }}", path: "shard-${{ matrix.shard }}.json", overwrite: true }
  merge:
    needs: [build, shard]
    if: always() && needs.build.result == 'success'
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v8
        with: { name: sim }
      - uses: actions/download-artifact@v8
        with: { pattern: "shard-*", merge-multiple: true }
      - run: |
          chmod +x sim
          ./sim merge shard-*.json --out sweep.json --junit junit.xml --github --github-summary "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: sweep
          overwrite: true
          path: |
            sweep.json
            junit.xml
            failures
