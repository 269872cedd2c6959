//! Controls a headless Chromium through its protocol for developer tools, so that a test can click as a person does.
//!
//! The messages are JSON with a zero byte at the end. They go through two pipes, so the browser opens no port.

#![expect(clippy::disallowed_methods, reason = "waits for a browser of the host")]

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use base64::Engine as _;
use serde_json::{Value, json};

/// The browser reads the descriptor 3 and writes the descriptor 4. As root, it refuses to run with its sandbox.
const START: &str = "exec \"$(command -v chromium || command -v chromium-browser || command -v google-chrome)\" --headless --disable-gpu \
                     --disable-background-networking --disable-component-update --disable-sync --disable-quic --no-first-run \
                     --window-size=1400,1000 --remote-debugging-pipe $([ \"$(id -u)\" = 0 ] && echo --no-sandbox) \
                     --user-data-dir=\"$0\" about:blank 3<&0 4>&1 >/dev/null 2>&1";

pub struct Tab {
    browser: Child,
    output: BufReader<ChildStdout>,
    session: Option<Value>,
    calls: u64,
}

impl Tab {
    pub fn open(profile: &Path, address: &str) -> Self {
        let mut command = Command::new("sh");
        let mut browser =
            command.args(["-c", START]).arg(profile).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let output = BufReader::new(browser.stdout.take().unwrap());
        let mut tab = Self { browser, output, session: None, calls: 0 };
        let target = tab.call("Target.createTarget", &json!({"url": "about:blank"}))["targetId"].take();
        tab.session =
            Some(tab.call("Target.attachToTarget", &json!({"targetId": target, "flatten": true}))["sessionId"].take());
        tab.call("Runtime.enable", &json!({}));
        tab.call("Page.navigate", &json!({"url": address}));
        tab
    }

    /// Panics if a script of the page has thrown an exception meanwhile. The result is null while the page is being replaced.
    fn call(&mut self, method: &str, params: &Value) -> Value {
        self.calls += 1;
        let mut message = json!({"id": self.calls, "method": method, "params": params});
        if let Some(session) = &self.session {
            message["sessionId"] = session.clone();
        }
        write!(self.browser.stdin.as_ref().unwrap(), "{message}\0").unwrap();
        loop {
            let mut bytes = Vec::new();
            self.output.read_until(0, &mut bytes).unwrap();
            assert_eq!(bytes.pop(), Some(0), "this test needs chromium, chromium-browser or google-chrome on the PATH");
            let mut message: Value = serde_json::from_slice(&bytes).unwrap();
            assert_ne!(message["method"], "Runtime.exceptionThrown", "{message}");
            if message["id"] == self.calls {
                return message["result"].take();
            }
        }
    }

    pub fn evaluate(&mut self, expression: &str) -> Value {
        self.call("Runtime.evaluate", &json!({"expression": expression, "returnByValue": true}))["result"]["value"]
            .clone()
    }

    /// The visible text of an element.
    pub fn text(&mut self, selector: &str) -> String {
        self.evaluate(&format!("document.querySelector({selector:?})?.innerText"))
            .as_str()
            .unwrap_or_default()
            .to_owned()
    }

    /// Waits for up to a minute, until the text of an element is as wanted.
    #[track_caller]
    pub fn wait(&mut self, selector: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        for _ in 0..1_200 {
            let text = self.text(selector);
            if is_wanted(&text) {
                return text;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        panic!("{selector} still says {:?}", self.text(selector));
    }

    /// Clicks into the middle of an element with the mouse. So the click fails if something else lies above it.
    pub fn click(&mut self, selector: &str) {
        let place = self.evaluate(&format!("document.querySelector({selector:?}).getBoundingClientRect().toJSON()"));
        let middle =
            |from: &str, size: &str| place[from].as_f64().expect(selector) + place[size].as_f64().unwrap() / 2.0;
        for kind in ["mousePressed", "mouseReleased"] {
            let event = json!({"type": kind, "x": middle("x", "width"), "y": middle("y", "height"), "button": "left", "clickCount": 1});
            self.call("Input.dispatchMouseEvent", &event);
        }
    }

    pub fn type_into(&mut self, selector: &str, text: &str) {
        self.click(selector);
        self.evaluate("document.activeElement.select()");
        self.call("Input.insertText", &json!({"text": text}));
    }

    /// Saves a picture in `target/tmp`, for people to look at.
    pub fn photograph(&mut self, name: &str) {
        let picture = self.call("Page.captureScreenshot", &json!({}));
        let bytes = base64::engine::general_purpose::STANDARD.decode(picture["data"].as_str().unwrap()).unwrap();
        std::fs::write(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name), bytes).unwrap();
    }
}

impl Drop for Tab {
    fn drop(&mut self) {
        // The browser ends when its pipe does.
        drop(self.browser.stdin.take());
        self.browser.wait().unwrap();
    }
}
