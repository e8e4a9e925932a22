"""Build and run the example programs of the client libraries."""
from pathlib import Path

from client_drivers import LIMIT_S, ROOT, Program, run_go
from cluster import check, equal, wait_for

EXAMPLES = {language: ROOT / "tools/clients" / language / "examples" / path
            for language, path in {"python": "leader.py", "node": "leader.js", "go": "leader/main.go"}.items()}


def build_program(driver, name, source):
    """Add a program to the project that has the driver with the command `driver`.  Return the program's command."""
    *interpreter, path = driver
    program = Path(path).with_stem(name)
    if interpreter:
        program.write_text(source)
    else:
        program.with_suffix(".go").write_text(source)
        run_go(["build", f"{name}.go"], program.parent)
    return [*interpreter, str(program)]


def build_examples(language, driver):
    """Copy all examples of a language into the driver's project.  Return their commands by name."""
    paths = (ROOT / "tools/clients" / language / "examples").rglob("*" + EXAMPLES[language].suffix)
    sources = {path.parent.name if language == "go" else path.stem: path.read_text() for path in paths}
    return {name: build_program(driver, name, source) for name, source in sources.items()}


class Candidate(Program):
    """A leader election example.  `token` is set while it leads, and `leader` is the address that it follows."""

    def __init__(self, argv, url, address):
        self.token = self.leader = None
        self.output = ""
        super().__init__([*argv, address], url, address)

    def read(self):
        for line in self.process.stdout:
            self.output += line
            match line.split():
                case ["leading", token]:
                    self.token = int(token)
                case ["lost"]:
                    self.token = None
                case ["leader", address]:
                    self.leader = address

    def __exit__(self, failure, *_):
        super().__exit__()
        if failure:
            print(f"output of {self.name}:\n{self.output}")

    def wait_leader(self, address):
        def follows():
            check(self.process.poll() is None, f"{self.name} exited")
            return self.leader == address
        wait_for(f"{self.name} to report the leader {address}", LIMIT_S, follows)

    def step_down(self):
        self.process.terminate()
        equal(self.process.wait(LIMIT_S), 0, f"exit status of {self.name}")
