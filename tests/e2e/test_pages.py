#!/usr/bin/python3
"""Check that lib/pages.py and lib/usage.py detect errors in a documentation page."""
import unittest

import pages
from usage import words_of

PAGE = """
# A page

<!-- host: a -->
<!-- background -->
```sh
holdfastd --id 1
```

- in a list:

  <!-- file: /etc/x -->
  ```ini
  a = 1
    b = 2
  ```

<!-- status: 75 -->
```console
$ holdfast run /locks/job -- \\
>     ./work
...
```
"""


class Blocks(unittest.TestCase):
    def test_comments_control_the_next_block(self):
        daemon, file, session = pages.blocks("x.md", PAGE)
        self.assertEqual((daemon.host, daemon.background, daemon.text, daemon.where),
                         ("a", True, "holdfastd --id 1\n", "x.md:6"))
        self.assertEqual((file.host, file.file, file.text), ("web1", "/etc/x", "a = 1\n  b = 2\n"))
        self.assertEqual(session.status, 75)
        self.assertEqual(pages.commands(session.text, ""), [("holdfast run /locks/job -- \\\n    ./work", ["..."])])

    def test_block_that_would_not_run_is_rejected(self):
        for text in ("```\nls\n```\n", "```bash\nls\n```\n", "```sh\nls\n", "<!-- host: a -->\n\n```sh\nls\n```\n",
                     "<!-- host -->\n```sh\nls\n```\n", "<!-- not run: why -->\n"):
            with self.assertRaises(pages.Wrong, msg=text):
                pages.blocks("x.md", text)

    def test_inline_code_is_found(self):
        spans = pages.spans("x.md", PAGE + "\nTo see more, run `tests/run\nmodel` or `holdfast ls`.\n")
        self.assertEqual([(s.where, s.text) for s in spans],
                         [("x.md:25", "tests/run model"), ("x.md:26", "holdfast ls")])


class Sessions(unittest.TestCase):
    def same(self, wanted, got):
        return pages.same(wanted.splitlines(), got.splitlines())

    def test_numbers_times_and_ids_may_differ(self):
        for wanted, got in (
                ("token=17", "token=1797637849847967"),
                ("owner=web1/5f0c21aa/4242.81733/1", "owner=web1/00c0ffee/7.1/12"),
                ("since=2026-11-24T08:00:00.120Z", "since=2027-01-01T10:11:12Z"),
                ("1     voter  5.6ms   12.3MiB  1.0s  -", "1  voter  0.1us   9MiB  1h30m  12"),
                ("digest 151c7c7a10ecc26e", "digest abcdefabcdefabcd"),
                ("bash: /locks/job: cannot overwrite", "bash: line 7: /locks/job: cannot overwrite"),
                ("a\n...\nd", "a\nb\nc\nd"), ("...", ""), ("", "")):
            self.assertTrue(self.same(wanted, got), (wanted, got))

    def test_words_and_lines_must_match(self):
        for wanted, got in (
                ("mine", "yours"), ("mine", ""), ("", "mine"), ("mine", "mine\nmine"), ("host=web1", "host=web2"),
                ("1 voter leader", "1 voter follower"), ("a\n...\nd", "a\nb\nc"), ("9 MiB", "9 GiB")):
            self.assertFalse(self.same(wanted, got), (wanted, got))

    def test_a_command_that_prints_something_else_is_named(self):
        session = pages.commands("$ true\n$ cat /locks/job\ntoken=1\n", "x.md:3")
        pages.check_session(session, "\1token=2\n\1", "x.md:3")
        for output in ("\1cat: /locks/job: No such file or directory\n\1", "\1", "", "x\n\1token=2\n\1"):
            with self.assertRaises(pages.Wrong) as caught:
                pages.check_session(session, output, "x.md:3")
            self.assertIn("x.md:3: $ ", str(caught.exception))


class Usage(unittest.TestCase):
    def test_script_is_split_into_commands_and_words(self):
        self.assertEqual(
            list(words_of('CC=clang meson setup \\\n  b && ninja -C b >log 2>&1  # builds\n'
                          'for s in a b; do tests/run "$s" | tail -n 1; done\n')),
            [["meson", "setup", "b"], ["ninja", "-C", "b"], ["for", "s", "in", "a", "b"],
             ["tests/run", "$s"], ["tail", "-n", "1"], ["done"]])


if __name__ == "__main__":
    unittest.main()
