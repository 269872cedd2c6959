# Judges the rows `KEY VALUE` of a recovered database. Put number N has written the key N % keys, and the first `acknowledged`
# puts must have survived, unless a later one has replaced them. The exit codes are those of a check of `sim crash`.

{
  split($2, numbers, /[x.]/)
  put = numbers[1] + 0
  copies = numbers[2] + 0
  rest = $2
  found = gsub(put "x" copies "[.]", "", rest)
  if (NF != 2 || found != copies || rest != "" || $1 != put % keys) damage = "key " $1 " has a value that was never written"
  if ($1 in newest) damage = "key " $1 " is there twice"
  newest[$1] = put
}

END {
  if (damage) {
    print damage
    exit 11
  }
  for (put = 1; put <= acknowledged; put++) {
    if (newest[put % keys] < put) {
      print "put " put " of " acknowledged " acknowledged ones is lost"
      exit 10
    }
  }
}
