# Sums up the results of all seeds of one step: a line, and below it each distinct problem with its seeds.

def column(width): . + " " * ([width - length, 1] | max);
def problems: (.report.findings[]? | "\(.kind): \(.symptom)"), "\(.verdict): \(.stopped // .reason // empty)";
def is_known: $known != "" and test($known);

map(select(.verdict != "pass" and ($step != "syncs-off" or .verdict != "fail" or .stopped))) as $others
| (map(.report.images // 0) | add) as $images
| (map(.report.findings[]?.images) | add // 0) as $failed
| (if $step == "syncs-off" and all(.[] | problems; is_known) then "FAIL"
   elif $others == [] then "ok"
   elif all($others[]; .verdict == "fail" and all(problems; is_known)) then "known"
   else "FAIL" end | column(6))
  + ($program | column(20)) + ($step | column(11)) + ("\(($ms / 100 | round) / 10) CPU s" | column(14))
  + if $step == "repeats" then "\(length - ($others | length)) of \(length) seeds"
    else "\($failed) of \($images) images fail, in \(length) seeds" end,
  ($others | map({seed, problem: problems}) | group_by(.problem)[] | "      seed \(map(.seed) | join(", ")): \(.[0].problem)")
