//! Runs the commands of the files in `tools/deploy/` without their services. `kubectl` and `sbatch` are mocks.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::{Value, json};

use super::{Place, QUIET, SMALL, field, some_vacuous, text};

fn path_of(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tools/deploy").join(name)
}

fn deployed(name: &str) -> Value {
    serde_saphyr::from_str(&std::fs::read_to_string(path_of(name)).unwrap()).unwrap()
}

/// Puts the excuses into a place, and a `sim` whose sweeps play small universes and end before a seed, unless they have a range.
fn install(place: &Place, universes: [&str; 4], end: u64) {
    let (program, options) = (crate::program::program().display().to_string(), universes.join(" "));
    let options = format!("{options} --reports=0 $(echo \"$*\" | grep -q -e --seeds || echo --seeds=0..{end})");
    place.write("sim", format!("#!/bin/sh\n[ \"$1\" != sweep ] || set -- \"$@\" {options}\nexec '{program}' \"$@\"\n"));
    std::fs::set_permissions(place.0.join("sim"), std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::copy(path_of("excuses.txt"), place.0.join("excuses.txt")).unwrap();
}

/// `variables` are those that the service sets.
fn run_script(place: &Place, script: &str, variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new("sh");
    command.args(["-c", script]).current_dir(&place.0).envs(variables.iter().copied());
    command.env("PATH", format!("{}:/usr/bin:/bin", place.0.display())).output().unwrap()
}

/// Asserts the exit code, and returns the standard output.
#[track_caller]
fn shown(output: &Output, code: i32) -> String {
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    text(&output.stdout)
}

#[test]
fn the_github_workflow_sweeps_two_nights_and_a_pull_request() {
    let workflow = deployed("github-actions.yml");
    let place = Place::new("workflow");
    let steps = |job: &str| workflow["jobs"][job]["steps"].as_array().unwrap().clone();
    // Does what the actions do with the cache and the shards' artifacts, around the job's own script.
    let run = |job: &str, shard: u64| {
        let mut script = "set -e\nrm -rf state shards\nmkdir -p artifacts\n".to_string();
        for step in steps(job) {
            let path = step["with"]["path"].as_str().unwrap_or_default();
            let lines = match step["uses"].as_str().and_then(|action| action.split('@').next()) {
                None => step["run"].as_str().unwrap().into(),
                Some("actions/cache/restore") => format!("[ ! -d cache ] || cp -R cache {path}\n"),
                Some("actions/cache/save") => format!("rm -rf cache\ncp -R {path} cache\n"),
                Some("actions/upload-artifact") if job == "shard" => format!("cp -R {path} artifacts/shard-{shard}\n"),
                Some("actions/download-artifact") if step["with"]["pattern"] == "shard-*" => {
                    format!("mv artifacts {path}\n")
                }
                Some(_) => String::new(),
            };
            script += &lines;
        }
        place.write("job", script);
        let shard = format!("{shard}/2");
        shown(&run_script(&place, "bash job", &[("SHARD", &shard), ("GITHUB_STEP_SUMMARY", "summary.md")]), 0)
    };
    for end in [4, 8] {
        install(&place, QUIET, end);
        assert_eq!(field(&run("pull-request", 0), "played"), "4");
        run("shard", 1);
        run("shard", 2);
        assert_eq!(field(&run("merge", 0), "played"), "4");
    }
    assert!(place.read("summary.md").contains("✅") && place.read("state/junit.xml").contains("failures=\"0\""));

    let matrix = workflow["jobs"]["shard"]["strategy"]["matrix"]["shard"].as_array().unwrap();
    assert!(matrix.iter().zip(1_u64..).all(|(shard, number)| *shard == number));
    for job in ["build", "pull-request", "shard", "merge"] {
        assert_eq!(steps(job).last().unwrap()["with"]["overwrite"], true, "{job} cannot be run again");
    }
}

/// The specification of the job in a file of Kubernetes.
fn job(name: &str) -> Value {
    let file = deployed(&format!("kubernetes-{name}.yaml"));
    file.pointer("/spec/jobTemplate/spec").unwrap_or(&file["spec"]).clone()
}

fn run_pod(place: &Place, name: &str, index: u64) -> Output {
    let pod = &job(name)["template"]["spec"];
    let container = &pod["containers"][0];
    assert_eq!((&container["command"], &container["env"][0]["name"]), (&json!(["sh", "-c"]), &json!("EXCUSES")));
    assert_eq!(
        container["volumeMounts"][0],
        json!({"name": pod["volumes"][0]["name"], "mountPath": container["workingDir"]})
    );
    let index = index.to_string();
    run_script(
        place,
        container["args"][0].as_str().unwrap(),
        &[("EXCUSES", "excuses.txt"), ("JOB_COMPLETION_INDEX", &index)],
    )
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn the_kubernetes_jobs_sweep_two_nights_and_a_pull_request() {
    let place = Place::new("kubernetes");
    let shards = job("nightly")["completions"].as_u64().unwrap();
    assert_eq!(job("nightly")["parallelism"], shards);
    install(&place, QUIET, shards);
    for index in 0..shards {
        shown(&run_pod(&place, "nightly", index), 0);
    }
    assert_eq!(field(&shown(&run_pod(&place, "nightly-merge", 0), 0), "played"), shards.to_string());
    install(&place, QUIET, shards + 1);
    assert_eq!(field(&shown(&run_pod(&place, "pull-request", 0), 0), "played"), "1");
    // In the second night, only one pod runs.
    shown(&run_pod(&place, "nightly", 0), 0);
    let merged = shown(&run_pod(&place, "nightly-merge", 0), 5);
    assert!(merged.contains("missing shards: 2/") && field(&merged, "played") == "1", "{merged}");

    // A pod fails if its sweep cannot run, as with other options, but not if it finds a failure.
    install(&place, SMALL, 40);
    shown(&run_pod(&place, "nightly", 0), 1);
    run_script(&place, "rm -r state shards", &[]);
    assert!(shown(&run_pod(&place, "nightly", some_vacuous().0 % shards), 0).contains("FAIL sweep"));
}

/// Asserts that a merge has the digest of the seeds 0..20 on one machine.
fn assert_twenty(place: &Place, merge: &Output) {
    assert_eq!(field(&shown(merge, 0), "digest"), field(&place.sweep(0, QUIET, &["--seeds", "0..20"]), "digest"));
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn the_kubernetes_jobs_sweep_a_range() {
    let place = Place::new("kubernetes-range");
    install(&place, QUIET, 0);
    let run = |name: &str, index: u64| {
        let (specification, index) = (job(name), index.to_string());
        let script = specification["template"]["spec"]["containers"][0]["args"][0].as_str().unwrap();
        run_script(&place, script, &[("SEEDS", "0..20"), ("RESULTS", "."), ("JOB_COMPLETION_INDEX", &index)])
    };
    for index in 0..job("job")["completions"].as_u64().unwrap() {
        shown(&run("job", index), 0);
    }
    assert_twenty(&place, &run("merge", 0));
}

/// A mock of `kubectl` that keeps jobs as files. The first request for a job's status finds it running, the second one
/// fails, and the third one finds it ended. The file `code` holds the exit code of the merge, whose log is its number.
const KUBECTL: &str = r#"#!/bin/sh
for job; do :; done
case $job in - | *.yaml) job=$(cat "$job" | tee "$(dirname "$0")/manifest" | sed -n 's/^  name: //p') ;; esac
cd "$(dirname "$0")"
echo "$*" >>calls
shift
case "$*" in
  delete*) rm -f "job-$job" ;;
  create*)
    if [ -e "job-$job" ]; then echo "job $job exists" >&2; exit 1; fi
    echo created >"job-$job"
    if [ "$job" = sweep-merge ]; then echo merged >>merges; fi ;;
  "get job/"*)
    job=${2#job/}
    echo asked >>"job-$job"
    case $(wc -l <"job-$job") in
      2) ;;
      3) echo "no connection" >&2; exit 1 ;;
      *) if [ "$(cat code)" = 0 ]; then echo SuccessCriteriaMet Complete; else echo FailureTarget Failed; fi ;;
    esac ;;
  "get pods"*) cat code ;;
  logs*) echo "merge $(wc -l <merges)" ;;
  *) exit 9 ;;
esac
"#;

#[test]
fn the_kubernetes_script_tells_the_verdict_of_the_new_sweep() {
    let place = Place::new("kubectl");
    place.write("kubectl", KUBECTL);
    place.write("sleep", "#!/bin/sh\n");
    run_script(&place, "chmod +x kubectl sleep", &[]);
    let script = path_of("kubernetes.sh");
    for (merge, code) in [(1, "0"), (2, "5"), (3, "0")] {
        place.write("code", code);
        let output = run_script(&place, &format!("{} --namespace=sweeps", script.display()), &[]);
        let shown = text(&output.stdout);
        assert_eq!(output.status.code().unwrap().to_string(), code, "{shown} {}", text(&output.stderr));
        assert_eq!(shown.lines().last().unwrap(), format!("merge {merge}"));
    }
    place.write("code", "7");
    shown(&run_script(&place, &format!("{} --nightly --namespace=sweeps", script.display()), &[]), 7);
    assert!(place.read("calls").contains("--from=cronjob/nightly-merge"));
    shown(
        &run_script(&place, &format!("{} --pull-request example/sim:7 --namespace=sweeps", script.display()), &[]),
        7,
    );
    assert!(place.read("manifest").contains(" image: example/sim:7\n"));
    assert!(place.read("calls").lines().all(|call| call.starts_with("--namespace=sweeps ")));
    // The pod of the merge never started.
    place.write("code", "");
    let output = run_script(&place, &format!("{} --namespace=sweeps", script.display()), &[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("kubectl describe job/sweep-merge"));
}

/// The mock of `sbatch` runs all tasks immediately. `tools/deploy/test-slurm` tests with a real Slurm.
#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn the_slurm_script_sweeps_two_nights_and_a_pull_request() {
    let place = Place::new("slurm");
    place.write(
        "sbatch",
        r#"#!/bin/sh
for argument; do case $argument in
  --array=1-*) tasks=${argument#--array=1-} ;;
  --output=*) output=${argument#--output=} ;;
esac; done
script=$(cat)
for task in $(seq "${tasks:-1}"); do
  SLURM_ARRAY_TASK_ID=$task sh -c "$script" >"$(echo "$output" | sed "s/%a/$task/")" 2>&1 || code=$?
done
if [ -n "${tasks:-}" ]; then echo "7;cluster"; exit 0; fi
exit "${code:-0}"
"#,
    );
    run_script(&place, "chmod +x sbatch", &[]);
    for end in [4, 8] {
        install(&place, QUIET, end);
        for option in ["--pull-request", ""] {
            let output = run_script(&place, &format!("{} {option} 600 2 results", path_of("slurm.sh").display()), &[]);
            assert_eq!(field(&shown(&output, 0), "played"), "4");
        }
    }
    assert_twenty(&place, &run_script(&place, &format!("{} 0..20 4 range", path_of("slurm.sh").display()), &[]));
    assert!(place.0.join("range/sweep.json").exists());
}
