//! Writes down the dialogue in which a run ends. Outside of [`transcribe`], each function here does nothing.

use std::cell::RefCell;
use std::rc::Rc;

use engine::knob;
use sim_core::verdict::Verdict;
use sim_harness::knobs::Knobs;

use super::{Exchange, Expected, Line, Sends, sorted};
use crate::said::{Said, shown};
use crate::{Scenario, Topic};

/// The lines, or what the dialogue does that no line can say.
pub type Transcript = Result<Vec<Line>, &'static str>;

struct Recorder {
    transcript: Transcript,
    /// As the lines so far have left them.
    knobs: Knobs,
    /// For each client, the place of its last exchange and the answer.
    answers: std::collections::BTreeMap<u64, (usize, Vec<Said>)>,
}

thread_local! {
    static RECORDER: RefCell<Option<Recorder>> = const { RefCell::new(None) };
}

fn present_knobs() -> Knobs {
    knob::KNOBS.iter().map(|knob| (knob.name.to_owned(), knob.value.get())).collect()
}

fn with_recorder(work: impl FnOnce(&mut Recorder)) {
    RECORDER.with_borrow_mut(|recorder| recorder.as_mut().map(work));
}

/// Plays a scenario. Returns the transcript of the dialogue in which it ends, and its verdict.
pub fn transcribe(scenario: &Scenario) -> (Transcript, Verdict) {
    /// Sends the transcript also if the run panics.
    struct Report(std::sync::mpsc::Sender<Transcript>);
    impl Drop for Report {
        fn drop(&mut self) {
            self.0.send(RECORDER.take().expect("it has begun").transcript).expect("the caller waits");
        }
    }
    let (sender, receiver) = std::sync::mpsc::channel();
    let hold = async move |machine: Rc<_>, scenario| {
        let _report = Report(sender);
        RECORDER.set(Some(Recorder { transcript: Err("has not begun"), knobs: Knobs::new(), answers: [].into() }));
        crate::run(&machine, scenario)
    };
    let played = sim_core::machine::play(crate::SUBJECT, scenario, sim_core::Purpose::Verdict, hold);
    (receiver.recv().expect("the run has ended"), played.report.outcome)
}

pub fn begin(topic: Topic) {
    with_recorder(|recorder| {
        let transcript =
            if topic.only_sends_messages() { Ok(Vec::new()) } else { Err("is of a topic that also works without SQL") };
        *recorder = Recorder { transcript, knobs: present_knobs(), answers: [].into() };
    });
}

/// `deed` is like `cancels a statement`.
pub fn spoil(deed: &'static str) {
    with_recorder(|recorder| {
        if recorder.transcript.is_ok() {
            recorder.transcript = Err(deed);
        }
    });
}

pub fn note(line: impl FnOnce() -> Line) {
    with_recorder(|Recorder { transcript, knobs, .. }| {
        let Ok(lines) = transcript else { return };
        let before = std::mem::replace(knobs, present_knobs());
        let changed: Knobs = knobs.clone().into_iter().filter(|(name, value)| before[name] != *value).collect();
        lines.extend((!changed.is_empty()).then_some(Line::Knobs(changed)).into_iter().chain([line()]));
    });
}

/// Comes before the server works, which may panic.
pub fn note_sent(client: u64, sends: impl FnOnce() -> Sends) {
    note(|| Line::Exchange(Exchange { client, sends: sends(), gets: Vec::new() }));
}

pub fn note_received(client: u64, answer: &[Said]) {
    with_recorder(|Recorder { transcript, answers, .. }| {
        if let Ok(lines) = transcript
            && let Some(Line::Exchange(last)) = lines.last_mut()
        {
            last.gets = vec![Expected::Recorded(shown(&sorted(answer.to_vec())))];
            answers.insert(client, (lines.len() - 1, answer.to_vec()));
        }
    });
}

/// The model has judged the last answer of a client. `expected` gets that answer, and counts only if it judges alike.
pub fn note_expected(client: u64, is_right: bool, expected: impl FnOnce(&[Said]) -> Vec<Expected>) {
    with_recorder(|Recorder { transcript, answers, .. }| {
        if let (Ok(lines), Some((place, answer))) = (transcript, answers.get(&client))
            && let Line::Exchange(exchange) = &mut lines[*place]
            && let expected @ [_, ..] = &expected(answer)[..]
            && expected.iter().any(|it| it.admits(answer)) == is_right
        {
            exchange.gets = expected.to_vec();
        }
    });
}
