# Turns the TAP of `node --test` into "RESULT NAME" lines, one for each test without subtests.
# A test's line follows those of its subtests, which are indented further. Its name includes its parents' names.
/^ *# Subtest: / {
	match($0, /^ */); depth = RLENGTH / 4
	path[depth] = substr($0, RLENGTH + 12)
	if (depth > 0) parent[depth - 1] = 1
	parent[depth] = 0
	next
}
/^ *(not )?ok [0-9]+/ {
	match($0, /^ */); depth = RLENGTH / 4
	if (parent[depth]) next
	name = path[0]
	for (i = 1; i <= depth; i++) name = name " > " path[i]
	print ($0 ~ /# (SKIP|TODO)/ ? "SKIP" : $0 ~ /^ *not ok/ ? "FAIL" : "PASS") " " name
}
