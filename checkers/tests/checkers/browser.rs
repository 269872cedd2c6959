//! Opens a page in a headless browser, where it tests itself. The tests of `sim` use this too.
//!
//! This needs Chromium or Chrome on the PATH. So each test that opens a page is marked `#[ignore]`, and `.ci/tools` runs it.

#![expect(clippy::disallowed_methods, reason = "writes the page to a file of the host")]

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// A page needs no network, and the browser should not use one either.
const OPTIONS: [&str; 9] = [
    "--headless",
    "--disable-gpu",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-quic",
    "--no-first-run",
    "--window-size=1400,1000",
    "--dump-dom",
];

/// Saves a page in a directory and runs its self-test. Returns the document afterwards.
pub fn visited(directory: &Path, name: &str, page: &str) -> String {
    std::fs::create_dir_all(directory).unwrap();
    let path = directory.join(name);
    std::fs::write(&path, page).unwrap();
    let profile = path.with_extension("profile");
    // Chromium refuses to run as root with its sandbox. The new file belongs to the user of this process.
    let sandbox = (std::fs::metadata(&path).unwrap().uid() == 0).then_some("--no-sandbox");
    for browser in ["chromium", "chromium-browser", "google-chrome"] {
        // The self-test ends before the page has loaded, so `--virtual-time-budget` is unnecessary. It would also stop
        // the browser's clock, and all frames would take no time.
        let output = Command::new(browser)
            .args(OPTIONS)
            .args(sandbox)
            .arg(format!("--user-data-dir={}", profile.display()))
            .arg(format!("file://{}#selftest", path.display()))
            .output();
        match output {
            Ok(output) => return String::from_utf8(output.stdout).unwrap(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => panic!("cannot run {browser}: {error}"),
        }
    }
    panic!("this test needs chromium, chromium-browser or google-chrome on the PATH");
}

/// Returns the result of the self-test, which must have passed with at least this many checks.
pub fn measured(document: &str, checks: u64) -> Value {
    let (_, rest) = document.split_once(r#"<pre id="selftest" hidden="">"#).expect("the page has its result");
    let (result, _) = rest.split_once("</pre>").unwrap();
    let result = html_escape::decode_html_entities(result);
    let result: Value = serde_json::from_str(&result).unwrap_or_else(|_| panic!("no result: {result}"));
    assert_eq!(result["passed"], true, "{result:#}");
    assert!(document.contains(r#"data-selftest="pass""#));
    assert!(result["checks"].as_u64().unwrap() >= checks, "{result:#}");
    result
}

/// Checks that a page loads nothing: the text before and after its data names no other file or host.
pub fn asks_for_nothing(page: &str) {
    let (before, rest) = page.split_once(r#"<script type="application/json" id="data">"#).unwrap();
    let (_, after) = rest.split_once("</script>").unwrap();
    for part in [before, after] {
        for forbidden in
            ["http:", "https:", "//cdn", "src=", "href=", "@import", "url(", "fetch(", "XMLHttp", "import("]
        {
            assert!(!part.contains(forbidden), "the page has {forbidden:?}");
        }
    }
    assert!(before.contains("default-src 'none'"));
}
