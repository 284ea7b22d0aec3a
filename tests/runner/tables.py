"""Print the table of all files, and the list of those that have not passed on this commit."""

from tests.runner.schedule import AT_ONCE, HOURS

_LEGEND = "~ is an estimate, not a pass. ? is a guess for a file that has never been timed."


def describe_result(result, commit):
    if result.failed_on:
        return f"FAILED on {result.failed_on}"
    if not result.commit:
        return "no recorded pass"
    incus = f"Incus {result.incus}" if result.incus else "no Incus"
    verdict = "passed" if result.passed_on(commit) else "not run; last passed"
    return f"{verdict} on {result.commit} ({result.date[:10]}, {incus})"


def print_table(files, results, commit):
    width = max(len(file.name) for file in files)
    for group, hours in HOURS.items():
        if members := [file for file in files if file.group == group]:
            print(f"{group:{width}} tests  minutes        result")
            for file in members:
                print(f"{file.name:{width}} {_describe_file(file, results, commit)}")
            print(f"{_describe_sum(members, results)} The budget is {hours} h.\n")
    print(_describe_sum(files, results), _LEGEND, sep="\n")


def _describe_file(file, results, commit):
    result = results[file.name]
    source = " " if result.seconds else "~" if results.is_timed(file.name) else "?"
    minutes = results.expected_seconds(file.name) / 60
    alone = "alone" if file.alone else ""
    return f"{file.tests:5} {minutes:7.1f}{source} {alone:5}  {describe_result(result, commit)}"


def _describe_sum(files, results):
    hours = {file: results.expected_seconds(file.name) / 3600 for file in files}
    elapsed = sum(duration if file.alone else duration / AT_ONCE for file, duration in hours.items())
    return (
        f"Sum: {len(files)} files with {sum(file.tests for file in files)} tests take {sum(hours.values()):.1f} h, "
        f"or {elapsed:.1f} h with {AT_ONCE} at once."
    )


def print_not_run(files, results, commit):
    missing = [file for file in files if not results[file.name].passed_on(commit)]
    print(f"{len(missing)} of {len(files)} files have not passed on {commit or 'this changed work tree'}.")
    for file in missing:
        print(f"* {file.name}: {describe_result(results[file.name], commit)}")
