#!/usr/bin/python3
"""Tests the help of `holdfast`, its errors for unknown names, and completion in real shells.

    test_cli_help.py PROGRAM [OtherShells]

Exit status: 0 passed; 1 failed.  Needs no cluster.  OtherShells tests completion in zsh and fish;
tests/interop/case_completion.py runs that.
"""
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest

from cross_build import runnable

HOLDFAST = runnable(sys.argv.pop(1)) if len(sys.argv) > 1 else sys.exit(__doc__)


def run(*words):
    return subprocess.run([HOLDFAST, *words], capture_output=True, text=True, timeout=60, check=False)


TABLE = json.loads(run("help", "--json").stdout)
NAMES = list(dict.fromkeys(command["command"].split()[0] for command in TABLE["commands"]))
VERBS = [command["command"].split()[1] for command in TABLE["commands"] if command["command"].startswith("member ")]
ADVANCED = {"--n", "--command-only"}


class Help(unittest.TestCase):
    def test_each_command_has_help(self):
        whole = run("--help").stdout
        self.assertEqual(run("help").stdout, whole)
        for command in TABLE["commands"]:
            words = command["command"].split()
            told = run("help", *words)
            self.assertEqual((told.returncode, told.stderr), (0, ""))
            self.assertTrue(told.stdout.startswith(f"Usage: holdfast {command['command']}"))
            self.assertIn(command["command"] + " " * bool(command["arguments"]), whole)
            for option in command["options"]:
                is_listed = re.search(rf"^  (-\w( \w+)?, )?{option['option']}\s", told.stdout, re.M) is not None
                self.assertEqual(is_listed, option["option"] not in ADVANCED, option["option"])
            asked = run(*words, "--help")
            self.assertEqual((asked.returncode, asked.stdout), (0, told.stdout))
        self.assertIn("member replace", run("member", "--help").stdout)

    def test_commands_are_grouped_by_task_with_run_first(self):
        groups = dict(re.findall(r"^(\w.*):\n((?:  .*\n)+)", run("--help").stdout, re.M))
        self.assertEqual([lines.split()[0] for lines in groups.values()][:4], ["run", "ls", "acquire", "status"])
        self.assertEqual(set(groups), {command["group"] for command in TABLE["commands"]} | {"Common options"})
        for command in TABLE["commands"]:
            self.assertRegex(groups[command["group"]], rf"(?m)^  {command['command']}\s")

    def test_help_is_never_refused(self):
        self.assertIn("\n  acquire PATH", run("acquier", "--help", "--wiat").stdout)
        self.assertEqual(run("acquire", "-h", "--ttl", "x").returncode, 0)

    def test_version_is_also_a_command(self):
        self.assertEqual(run("version").stdout, run("--version").stdout)

    def test_mistyped_cert_verb_creates_no_ca(self):
        with tempfile.TemporaryDirectory() as directory:
            for words, status in (("ls", 2), ("revok mount/web1 --tls admin", 2),
                                  ("remove mount/web1 --tls admin --force", 2),
                                  ("./new mount/web1 --tls admin", 0), ("ca mount/web1", 0),
                                  ("ca mount/web2 --tls admin", 0)):
                done = subprocess.run([os.path.abspath(HOLDFAST), "cert", *words.split()], cwd=directory,
                                      capture_output=True, text=True, timeout=60, check=False)
                self.assertEqual((done.returncode, "cert --help" in done.stderr), (status, status == 2), words)
            self.assertEqual(sorted(os.listdir(directory)), ["ca", "new"])

    def test_unknown_name_is_reported_with_the_help_that_lists_the_valid_ones(self):
        for typed, wanted in {
            "sttus": "'sttus'.*holdfast --help", "help unlock": "'unlock'.*holdfast --help",
            "member rm 4": "'rm'.*holdfast member --help", "help member rm": "'rm'.*holdfast member --help",
            "acquire x --tttl=3": "'--tttl'.*holdfast acquire --help", "--chekc": "'--chekc'.*holdfast --help",
            "acquire x --t 3": "'--t' .*ambiguous", "acquire x --token 3": "--token",
            "ls -x": "'-x'", "acquire --ttl": "--ttl", "status --check=3": "--check",
        }.items():
            with self.subTest(typed):
                told = run(*typed.split())
                self.assertEqual((told.returncode, told.stdout), (2, ""))
                self.assertRegex(told.stderr, wanted)
                self.assertEqual(told.stderr.count("\n"), 1)

    def test_errors_in_json(self):
        """An error appears on standard output only if the caller requests JSON."""
        for words in (["acquire", "a//b"], ["nonsense"], ["ls", "--nonsense"]):
            bare, told = run(*words, "--json"), run(*words, "--errors")
            self.assertEqual((bare.returncode, bare.stdout), (2, ""))
            error = json.loads(told.stdout)
            self.assertEqual((told.returncode, error["exit_status"], error["format"]), (2, 2, 1))
            self.assertEqual(told.stderr, f"holdfast: {error['error']}\n")


# The text before the cursor, and the expected completions.
LINES = {
    "holdfast ": NAMES,
    "holdfast mem": ["member"],
    "holdfast member ": VERBS,
    "holdfast --timeout 3s member --json r": ["remove", "replace"],
    "holdfast --cluster a:7100,b:7100 sta": ["status"],
    "holdfast acquire x --tt": ["--ttl"],
    "holdfast acquire x --ttl ": [],
    "holdfast acquire --any x y --cou": ["--count"],
    "holdfast status --ch": ["--check"],
    "holdfast show one": ["one-file", "one-folder"],
    "holdfast run one": ["one-file", "one-folder"],
    "holdfast --tls one": ["one-folder"],
    "holdfast cert re": ["renew", "revoke"],
    "holdfast cert one": ["one-folder"],
    "holdfast cert one-folder client/ann --da": ["--days"],
    "holdfast cert rotate --ke": ["--keep"],
    "holdfast completion ": ["bash", "zsh", "fish"],
    "holdfast cluster invite ": ["node", "mount", "gateway"],
    "holdfast help ac": ["acquire"],
    "holdfast run x -- cat one": ["one-file", "one-folder"],
}

BASH = """
source <("$1" completion bash)
shopt -s progcomp
COMP_LINE=$2
# As readline cuts it: at blanks, and around = and :.
read -ra COMP_WORDS <<<"$(sed 's/[:=]/ & /g' <<<"$COMP_LINE")"
[[ $COMP_LINE != *' ' ]] || COMP_WORDS+=('')
COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
_holdfast holdfast "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
printf '%s\\n' "${COMPREPLY[@]}"
"""

# Stubs replace the zsh completion functions and print the candidates.
ZSH = """
compdef() { :; }
_files() { local f; for f in one*; do [[ $1 != -/ || -d $f ]] && print -r -- $f; done; }
_normal() { _files; }
_describe() { [[ $1 != -o ]] || shift; print -rl -- "${(@)${(P@)2}%%:*}"; }
source <("$1" completion zsh)
words=("${(@s: :)2}")
CURRENT=${#words}
_holdfast
"""


class Completion(unittest.TestCase):
    def offered(self, argv, line):
        with tempfile.TemporaryDirectory() as directory:
            os.mkdir(directory + "/one-folder")
            with open(directory + "/one-file", "w", encoding="utf-8"):
                pass
            done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False, cwd=directory,
                                  env=dict(os.environ, HOME=directory, PATH=os.path.dirname(HOLDFAST) + ":" +
                                           os.environ["PATH"]))
        self.assertEqual(done.stderr, "")
        last = line.rsplit(" ", 1)[1]
        found = {word.split("\t")[0].rstrip("/") for word in done.stdout.splitlines()}
        return sorted(word for word in found if word and word.startswith(last))

    def check(self, argv):
        for line, wanted in LINES.items():
            with self.subTest(line):
                self.assertEqual(self.offered([*argv, line], line), sorted(wanted))

    def test_bash_completion(self):
        self.check(["bash", "--norc", "-c", BASH, "bash", HOLDFAST])


class OtherShells(Completion):
    def test_zsh_completion(self):
        self.check(["zsh", "-f", "-c", ZSH, "zsh", HOLDFAST])

    def test_fish_completion(self):
        self.check(["fish", "--no-config", "-c", 'eval "$argv[1] completion fish" | source; complete -C "$argv[2]"',
                    HOLDFAST])


if __name__ == "__main__":
    unittest.main(defaultTest=["Help", "Completion"])
