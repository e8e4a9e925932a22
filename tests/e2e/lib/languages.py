"""Build and run programs in the eleven languages of docs/examples."""
import os
import shutil
import subprocess

import programs
from cluster import equal

# For each suffix, the command that builds a program and the command that runs it.
COMMANDS = {
    "c": ("cc -Wall -Wextra -Werror -pthread -o program *.c", "{directory}/program"),
    "sh": ("", "sh {source}"),
    "py": ("", "python3 {source}"),
    "mjs": ("", "node {source}"),
    "go": ("go build -o program *.go", "{directory}/program"),
    "rs": ("rustc --edition 2021 -D warnings -o program {source}", "{directory}/program"),
    "java": ("javac -J-XX:TieredStopAtLevel=1 -Xlint -Werror *.java",
             "java -XX:TieredStopAtLevel=1 -cp {directory} {name}"),
    "php": ("", "php {source}"),
    "rb": ("", "ruby -w {source}"),
    "pl": ("", "perl {source}"),
    "cs": ("dotnet build {source} --source . -p:TreatWarningsAsErrors=true -p:NuGetAudit=false -o out "
           "-p:UseSharedCompilation=false",
           "dotnet {directory}/out/{name}.dll"),
}


def file_name(name, suffix):
    return f"{name.title() if suffix in ('java', 'cs') else name}.{suffix}"


def build(source):
    """Build the program in the directory of its main source file, and return its command line."""
    compiler, command = (text.format(source=source, directory=source.parent, name=source.stem)
                         for text in COMMANDS[source.suffix[1:]])
    done = subprocess.run(compiler, shell=True, cwd=source.parent, text=True, capture_output=True)
    equal(done.returncode, 0, f"the status of '{compiler}' ({done.stdout}{done.stderr})")
    return command.split()


def set_environment(t):
    os.environ.update(GOCACHE=t.directory + "/go-cache", DOTNET_CLI_HOME=t.directory, XDG_DATA_HOME=t.directory,
                      DOTNET_CLI_TELEMETRY_OPTOUT="1", DOTNET_SYSTEM_GLOBALIZATION_INVARIANT="1")


def find_dotnet(t):
    if not shutil.which("dotnet") and shutil.which("micromamba"):
        # The installation is in the checkout, which other users may be unable to enter.
        prefix = f"{t.directory}/dotnet"
        subprocess.run(["mount", "--mkdir", "--bind", programs.install("dotnet-sdk=10"), prefix], check=True)
        os.environ["PATH"] += f":{prefix}/lib/dotnet"
    return shutil.which("dotnet")
