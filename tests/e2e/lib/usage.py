"""Check that the programs and options in a command exist, without running it."""
import json
import os
import re
import shlex
import subprocess

from cluster import PROGRAMS
from pages import Wrong, commands

KEYWORDS = {"do", "then", "else", "elif", "if", "while", "until", "!", "{", "time", "exec", "nice", "env"}
NO_COMMANDS = {"for", "case", "done", "fi", "}", "esac"}

# TARGET and * are placeholders.
OURS = re.compile(rf"(\.ci|build-test|tests|tools)/[^A-Z*]*( |$)|meson |({'|'.join(map(re.escape, PROGRAMS))})( |$)")


def words_of(text):
    """Split each command of a script into words.  Quoted text is not parsed."""
    for line in text.replace("\\\n", " ").splitlines():
        lexer = shlex.shlex(re.sub(r"(?<=\s)\d(?=[<>])", "", line), posix=True, punctuation_chars=True)
        lexer.whitespace_split = True
        words, file_follows = [], False
        for word in [*lexer, ";"]:
            if set(word) <= set("<>&") and set(word) & set("<>"):
                file_follows = True
            elif set(word) <= set("();|&"):
                yield from [words] if words else []
                words = []
            elif file_follows:
                file_follows = False
            elif words or not (word in KEYWORDS or re.match(r"\w+=", word)):
                words.append(word)


class Usage:
    def __init__(self, test, root):
        self.test = test
        self.root = root
        self.texts = {}

    def find(self, program, where):
        """Return the path of a project program, or None for any other command."""
        if program == "./work":
            return None
        if program in PROGRAMS:
            return self.test.program(program)
        if "/" not in program:
            known = subprocess.run(["bash", "-c", 'type "$1"', "bash", program], capture_output=True, check=False)
            if known.returncode != 0:
                raise Wrong(f"{where}: there is no program {program}")
            return None
        path = os.path.join(self.root, re.sub(r"^build(-test)?/", self.test.build + "/", program))
        if not os.path.exists(path):
            raise Wrong(f"{where}: there is no {program}")
        return path

    def text(self, path):
        """Return a program's help text, or the source of a script."""
        if path not in self.texts:
            with open(path, "rb") as f:
                text = f.read()
            if not text.startswith(b"#!") or b"which --help prints" in text:
                words = ["help", "--json"] if os.path.basename(path) == "holdfast" else ["--help"]
                text = subprocess.run([path, *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                      stderr=subprocess.STDOUT, timeout=20, check=False).stdout
            self.texts[path] = text.decode(errors="replace")
        return self.texts[path]

    def check_command(self, words, where):
        if words[0] == "tests/isolate" and len(words) > 1 and not words[1].startswith("-"):
            words = words[1:]
        path = self.find(words[0], where)
        for word in words[1:] if path else []:
            if word == "--":
                break
            option = re.match("--?[a-z][a-z-]*|", word)[0]
            if option and not re.search(rf"(?<![\w-]){option}(?![\w-])", self.text(path)):
                raise Wrong(f"{where}: {words[0]} has no option {option}")

    def check_tests(self, words, where):
        """Check the test names in `meson test -C DIR NAME...`."""
        with open(os.path.join(self.test.build, "meson-info", "intro-tests.json")) as f:
            known = {test["name"] for test in json.load(f)}
        for before, word in zip(words[1:], words[2:]):
            if re.match("[a-z]", word) and before not in ("-C", "--suite", "--wrap") and word not in known:
                raise Wrong(f"{where}: there is no test {word}")

    def check(self, block):
        """Check every command of a block."""
        if block.kind == "console":
            text = "\n".join(command for command, _ in commands(block.text, block.where))
        elif block.kind == "sh":
            text = block.text
        else:
            return
        functions = re.findall(r"^ *(\w+)\(\)", text, re.M)
        for words in words_of(text):
            if words[0] not in NO_COMMANDS and words[0] not in functions:
                self.check_command(words, block.where)
            if words[:2] == ["meson", "test"]:
                self.check_tests(words, block.where)

    def check_span(self, span):
        """Check an inline code span if it is a Holdfast command.  A span can also be a file name."""
        if OURS.match(span.text):
            self.check(span)
