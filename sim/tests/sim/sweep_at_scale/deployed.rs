//! Tests the files in `tools/deploy/` without their services. `kubectl` and `sbatch` are mocks.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::OnceLock;

use serde_json::{Value, json};

use super::{Place, QUIET, SMALL, field, some_vacuous, text};

/// Puts a `sim` into a place whose sweeps play small universes.
fn install(place: &Place, universes: [&str; 4]) {
    let (program, options) = (crate::program::program().display().to_string(), universes.join(" "));
    place.write("sim", format!("#!/bin/sh\n[ \"$1\" != sweep ] || set -- \"$@\" {options}\nexec '{program}' \"$@\"\n"));
    std::fs::set_permissions(place.0.join("sim"), std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// Runs a shell script of a file in `tools/deploy/`. `variables` are those that the service sets.
fn run_script(place: &Place, script: &str, variables: &[(&str, &str)]) -> Output {
    // Some scripts expect the program in the working directory, and others in the path.
    if !place.0.join("sim").exists() {
        install(place, QUIET);
    }
    let mut command = Command::new("sh");
    command.args(["-e", "-c", script]).current_dir(&place.0).envs(variables.iter().copied());
    command.env("PATH", format!("{}:/usr/bin:/bin", place.0.display())).output().unwrap()
}

fn deployed(name: &str) -> Value {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tools/deploy").join(name);
    serde_saphyr::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

/// Returns the digest of a sweep without shards, which the sweeps of all services must equal.
fn digest_of_twenty() -> &'static str {
    static DIGEST: OnceLock<String> = OnceLock::new();
    DIGEST.get_or_init(|| field(&Place::new("unsharded").sweep(0, QUIET, &["--seeds", "0..20"]), "digest").to_string())
}

#[test]
fn the_github_workflow_sweeps_and_merges() {
    let workflow = deployed("github-actions.yml");
    let place = Place::new("workflow");
    let shards: u64 = workflow["env"]["SHARDS"].as_u64().unwrap();
    let matrix = workflow["jobs"]["shard"]["strategy"]["matrix"]["shard"].as_array().unwrap();
    assert_eq!(
        matrix.iter().map(|shard| shard.as_u64().unwrap()).collect::<Vec<_>>(),
        (1..=shards).collect::<Vec<_>>()
    );
    let script = |job: &str| {
        let steps = workflow["jobs"][job]["steps"].as_array().unwrap();
        steps.iter().find_map(|step| step["run"].as_str()).unwrap().to_string()
    };
    let shards = shards.to_string();
    let variables = [("SEEDS", "0..20"), ("SHARDS", shards.as_str()), ("GITHUB_STEP_SUMMARY", "summary.md")];
    for shard in matrix {
        let output =
            run_script(&place, &script("shard").replace("${{ matrix.shard }}", &shard.to_string()), &variables);
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    }
    let output = run_script(&place, &script("merge"), &variables);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert_eq!(field(&text(&output.stdout), "digest"), digest_of_twenty());
    assert!(place.read("summary.md").contains("✅") && place.read("junit.xml").contains("failures=\"0\""));
    assert!(!script("merge").contains("${{"), "an expression that this test does not fill in");

    // A job that runs again replaces its artifact, and a second merge does not download the artifact of the first.
    let steps = workflow["jobs"].as_object().unwrap().values().flat_map(|job| job["steps"].as_array().unwrap());
    let using = |action: &'static str| {
        steps.clone().filter(move |step| step["uses"].as_str().is_some_and(|name| name.contains(action)))
    };
    assert_eq!(using("/upload-artifact@").filter(|step| step["with"]["overwrite"] == true).count(), 3);
    assert_eq!(using("/upload-artifact@").count(), 3);
    for step in using("/download-artifact@") {
        assert!(step["with"]["name"] == "sim" || step["with"]["pattern"] == "shard-*", "{step}");
    }

    // The paths of the artifacts are those that the scripts write.
    let given = |job: &str| workflow["jobs"][job]["steps"].as_array().unwrap().last().unwrap()["with"]["path"].clone();
    assert_eq!(given("build"), "target/release/sim");
    assert_eq!(given("shard"), "shard-${{ matrix.shard }}.json");
    assert_eq!(given("merge"), "sweep.json\njunit.xml\nfailures\n");
}

/// Returns the container of a Kubernetes job.
fn container(job: &Value) -> &Value {
    assert_eq!((&job["apiVersion"], &job["kind"]), (&json!("batch/v1"), &json!("Job")));
    let pod = &job["spec"]["template"]["spec"];
    assert_eq!(pod["restartPolicy"], "Never");
    let container = &pod["containers"][0];
    assert_eq!(container["command"], json!(["sh", "-c"]));
    assert_eq!(container["volumeMounts"][0]["name"], pod["volumes"][0]["name"]);
    container
}

#[test]
fn the_kubernetes_jobs_sweep_and_merge() {
    let (sweep, merge) = (deployed("kubernetes-job.yaml"), deployed("kubernetes-merge.yaml"));
    let place = Place::new("kubernetes");
    let spec = &sweep["spec"];
    assert_eq!(spec["completionMode"], "Indexed");
    assert_eq!(spec["parallelism"], spec["completions"]);
    let shards = spec["completions"].as_u64().unwrap();
    let variables = |container: &Value| -> Vec<(String, String)> {
        let listed = container["env"].as_array().unwrap().iter();
        listed.map(|entry| (entry["name"].as_str().unwrap().into(), entry["value"].as_str().unwrap().into())).collect()
    };
    let run = |container: &Value, index: &str, seeds: &str| {
        assert!(variables(container).iter().all(|(name, _)| ["SEEDS", "RESULTS"].contains(&name.as_str())));
        let script = container["args"][0].as_str().unwrap();
        run_script(&place, script, &[("SEEDS", seeds), ("RESULTS", "."), ("JOB_COMPLETION_INDEX", index)])
    };
    for index in 0..shards {
        let output = run(container(&sweep), &index.to_string(), "0..20");
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    }
    let output = run(container(&merge), "", "");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert_eq!(field(&text(&output.stdout), "digest"), digest_of_twenty());

    // A pod fails if its sweep cannot run, even if an earlier sweep has left results.
    assert!(place.0.join("shard-0.json").exists());
    assert_ne!(run(container(&sweep), "0", "none").status.code(), Some(0));
    // A pod succeeds if its sweep found a failure, which the merge reports.
    install(&place, SMALL);
    let index = (some_vacuous().0 % shards).to_string();
    let variables = [("SEEDS", "0..40"), ("RESULTS", "."), ("JOB_COMPLETION_INDEX", index.as_str())];
    let output = run_script(&place, container(&sweep)["args"][0].as_str().unwrap(), &variables);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert!(text(&output.stdout).contains("FAIL sweep"));
}

/// A mock of `kubectl` that keeps jobs as files. The first request for a job's status finds it running, the second one
/// fails, and the third one finds it ended. The file `code` holds the exit code of the merge, whose log is its number.
const KUBECTL: &str = r#"#!/bin/sh
for last; do :; done
job=$(sed -n 's/^  name: //p' "$last" 2>/dev/null || true)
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
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tools/deploy/kubernetes.sh");
    for (merge, code) in [(1, "0"), (2, "5"), (3, "0")] {
        place.write("code", code);
        let output = run_script(&place, &format!("{} --namespace=sweeps", script.display()), &[]);
        let shown = text(&output.stdout);
        assert_eq!(output.status.code().unwrap().to_string(), code, "{shown} {}", text(&output.stderr));
        assert_eq!(shown.lines().last().unwrap(), format!("merge {merge}"));
    }
    assert!(place.read("calls").lines().all(|call| call.starts_with("--namespace=sweeps ")));
    // The pod of the merge never started.
    place.write("code", "");
    let output = run_script(&place, &format!("{} --namespace=sweeps", script.display()), &[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("kubectl describe job/sweep-merge"));
}

/// The mock of `sbatch` runs all tasks immediately. `tools/deploy/test-slurm` tests with a real Slurm.
#[test]
fn the_slurm_script_sweeps_and_merges() {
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
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tools/deploy/slurm.sh");
    let output = run_script(&place, &format!("{} 0..20 4 results", script.display()), &[]);
    let shown = text(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{shown} {}", text(&output.stderr));
    assert_eq!(field(&shown, "digest"), digest_of_twenty());
    assert!(shown.contains("seeds 0..20 in 4 shards"), "{shown}");

    std::fs::remove_file(place.0.join("results/shard-2.json")).unwrap();
    let merge = "cd results && sim merge shard-*.json";
    assert_eq!(run_script(&place, merge, &[]).status.code(), Some(1));
}
