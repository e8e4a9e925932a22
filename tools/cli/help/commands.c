#include "tools/cli/help/commands.h"

#include <stdio.h>

const struct option_row command_options[] = {
    {OPTION_CLUSTER, "cluster", "HOST:PORT,...", "the nodes to ask ($HOLDFAST_CLUSTER)"},
    {OPTION_MOUNT, "mount", "DIR", "or a mount of theirs ($HOLDFAST_MOUNT, /locks)"},
    {OPTION_TLS, "tls", "DIR", "speak TLS with certificates in DIR ($HOLDFAST_TLS)"},
    {OPTION_JSON, "json", NULL, "answer in JSON"},
    {OPTION_ERRORS, "errors", NULL, "the same, and say there why there is no answer"},
    {OPTION_TIMEOUT, "timeout", "DURATION", "give up after so long (10s; member changes 60s)"},
    {OPTION_OTLP, "otlp", "URL", "send spans to this collector (OTLP/HTTP, JSON)"},
    {OPTION_HELP, "help", NULL, "print this text, or that of a command"},
    {OPTION_VERSION, "version", NULL, "print the version"},
    {0},
};

static const struct option_row no_options[] = {{0}};

static const struct option_row acquire_options[] = {
    {OPTION_TTL, "ttl", "DURATION", "the lease ends then, unless it is renewed (30s)"},
    {OPTION_SHARED, "shared", NULL, "share it with others who ask for that"},
    {OPTION_LIMIT, "limit", "K", "a semaphore: up to K hold it at once"},
    {OPTION_N, "n", "K", "the same as --limit"},
    {OPTION_WAIT, "wait", "DURATION", "wait in line so long (0)"},
    {OPTION_OWNER, "owner", "ID", "who holds it (HOST:PID:UID:RANDOM)"},
    {OPTION_NOTE, "note", "TEXT", "shown to others"},
    {0},
};

static const struct option_row renew_options[] = {
    {OPTION_TOKEN, "token", "N", "the hold with this token, or"},
    {OPTION_OWNER, "owner", "ID", "the hold of this owner"},
    {OPTION_TTL, "ttl", "DURATION", "for so long from now on (as before)"},
    {0},
};

static const struct option_row release_options[] = {
    {OPTION_TOKEN, "token", "N", "the hold with this token, or"},
    {OPTION_OWNER, "owner", "ID", "the hold of this owner"},
    {0},
};

static const struct option_row break_options[] = {
    {OPTION_TOKEN, "token", "N", "the hold with this token"},
    {0},
};

static const struct option_row run_options[] = {
    {OPTION_WAIT, "wait", "DURATION", "wait in line so long; 0: not at all (for ever)"},
    {OPTION_ANY, "any", NULL, "take one of the locks, the first that is free"},
    {OPTION_AT_LEAST, "at-least", "DURATION", "hold them so long, even if CMD ends earlier"},
    {OPTION_SHARED, "shared", NULL, "share the locks with others who ask for that"},
    {OPTION_LIMIT, "limit", "K", "semaphores: up to K hold each at once"},
    {OPTION_N, "n", "K", "the same as --limit"},
    {OPTION_TREE, "tree", NULL, "the PATHs are directories: lock all that is in them"},
    {OPTION_TTL, "ttl", "DURATION", "the locks are lost after an outage this long (10s)"},
    {OPTION_GRACE, "grace", "DURATION", "time for CMD to stop after a loss, then KILL (5s)"},
    {OPTION_LOSS, "kill-after-loss", "SIGNAL", "sent to CMD if the locks are lost (TERM)"},
    {OPTION_COMMAND_ONLY, "command-only", NULL, "what CMD leaves running is not waited for"},
    {OPTION_PGOPTIONS, "pgoptions", NULL, "give PostgreSQL the tokens, to refuse old ones"},
    {OPTION_NOTE, "note", "TEXT", "shown to others (the name of CMD)"},
    {OPTION_QUIET, "quiet", NULL, "say nothing if others have the locks"},
    {OPTION_BUSY_STATUS, "conflict-exit-code", "N", "the exit status then (75)"},
    {OPTION_E, "E", "N", "the same as --conflict-exit-code"},
    {0},
};

static const struct option_row cert_options[] = {
    {OPTION_DAYS, "days", "N", "how long they are good (825)"},
    {0},
};

static const struct option_row policy_options[] = {
    {OPTION_ROLE, "role", "ROLE", "a role that came with a token; may be repeated"},
    {OPTION_CERTIFICATE, "certificate", NULL, "SUBJECT is the name in a certificate"},
    {0},
};

static const struct option_row status_options[] = {
    {OPTION_CHECK, "check", NULL, "print only what is wrong; 0: nothing"},
    {0},
};

static const struct option_row top_options[] = {
    {OPTION_ONE_VIEW, "once", NULL, "print one view as text, and end"},
    {0},
};

static const struct option_row cluster_options[] = {
    {OPTION_HOLD, "hold", NULL, "keep it, so that nodes can go back a version"},
    {OPTION_RELEASE, "release", NULL, "let it rise again"},
    {0},
};

static const struct option_row create_options[] = {
    {OPTION_NAME, "name", "HOST", "by which others find this machine (its host name)"},
    {OPTION_PORT, "port", "N", "for nodes; N+100: clients, N+101: joins (7000)"},
    {OPTION_FOR, "for", "DURATION", "the join words end then (1h)"},
    {0},
};

static const struct option_row join_options[] = {
    {OPTION_NAME, "name", "HOST", "by which others find this machine (its host name)"},
    {OPTION_PORT, "port", "N", "of a node, for nodes; N+100: for clients (7000)"},
    {OPTION_STANDBY, "standby", NULL, "a node without a vote, as for another region"},
    {0},
};

static const struct option_row take_over_options[] = {
    {OPTION_WAIT, "wait", "DURATION", "for holders of locks not known here (30s or more)"},
    {OPTION_YES, "yes", NULL, "don't ask: I say that the other nodes are off"},
    {0},
};

static const struct option_row invite_options[] = {
    {OPTION_FOR, "for", "DURATION", "the join word ends then (1h)"},
    {OPTION_USES, "uses", "N", "or after so many machines (2 nodes, 100 mounts)"},
    {OPTION_LISTED, "list", NULL, "show the words that are good now"},
    {OPTION_ENDED, "end", "ID", "end one of these"},
    {0},
};

#define LOCKS   "Locks"
#define CLUSTER "Cluster"
#define POLICY  "Policy"
#define HELP    "Help"
#define MEMBER  "ID=RAFTHOST:PORT,CLIENTHOST:PORT"

#define NO_CLUSTER                                                                                 \
    (OPTION_BIT(OPTION_CLUSTER) | OPTION_BIT(OPTION_MOUNT) | OPTION_BIT(OPTION_TLS) |              \
     OPTION_BIT(OPTION_TIMEOUT) | OPTION_BIT(OPTION_OTLP))
#define NO_JSON (OPTION_BIT(OPTION_JSON) | OPTION_BIT(OPTION_ERRORS))

const struct command_row commands[] = {
    {
        .name = "ls",
        .run = cli_ls,
        .group = LOCKS,
        .arguments = "[PREFIX]",
        .summary = "locks below a prefix, with their holders",
        .text = "This lists the locks below PREFIX, with their holders and tokens, and behind them "
                "the files there that nobody holds.",
        .instead = " list locks dir find ",
        .options = no_options,
    },
    {
        .name = "show",
        .run = cli_show,
        .group = LOCKS,
        .arguments = "PATH",
        .summary = "one lock: its holds and who waits",
        .text =
            "This shows one lock: who holds it (of a shared lock or a semaphore everybody who "
            "does), until when, and who waits for it.  If a file stands there, it is shown with "
            "its text, also when nobody holds the lock; the exit status is 66 then.",
        .instead = " info get cat who stat describe holder inspect ",
        .options = no_options,
    },
    {
        .name = "top",
        .run = cli_top,
        .group = LOCKS,
        .arguments = "[PREFIX]",
        .summary = "a live view: holders, waiters, what changes most",
        .text =
            "This shows in a terminal, as long as you look, who holds the locks below PREFIX, "
            "since when and until when and with what note, who waits for them and for how long, "
            "and how often each was taken in the last minute.  The first line says how the cluster "
            "is.  What happens is shown within a second.\n"
            "'q' ends it, 'h' tells of the other keys.  With --once, or if standard output is no "
            "terminal that can be drawn on (TERM=dumb), it prints one view as text.",
        .instead = " htop monitor live busy hot dashboard ",
        .options = top_options,
        .refused = NO_JSON,
    },
    {
        .name = "events",
        .run = cli_events,
        .group = LOCKS,
        .arguments = "[PREFIX]",
        .summary = "a line for each thing that happens, from now on",
        .text =
            "This prints a line for each thing that happens to locks below PREFIX, from now on, "
            "until "
            "it is interrupted or nobody reads any more.  The lines are those of "
            "'.holdfast/events' "
            "in a mount.  With --json each is an object.\n"
            "From the line 'event=following' on nothing is missing, also when another node comes "
            "to "
            "lead.  Where something is missing all the same, a line 'event=missed' or 'event=gap' "
            "and a sentence on standard error say so.",
        .instead = " watch follow tail stream subscribe log listen ",
        .options = no_options,
    },
    {
        .name = "acquire",
        .run = cli_acquire,
        .group = LOCKS,
        .arguments = "PATH",
        .summary = "take a lease and print its token",
        .text =
            "This takes a lease and prints its fencing token.  The lease outlives this program: "
            "it ends when it is released, or after its ttl unless it is renewed.\n"
            "If no answer comes in time, or a signal comes before the answer, 'acquire' takes up "
            "to five seconds more to give back what it may have been granted.  A second signal "
            "ends that.  If it can't confirm that nothing is held, it says so, and how to "
            "release the lock, which may be held until its ttl is over.",
        .instead = " lock take get grab obtain hold trylock create claim ",
        .options = acquire_options,
    },
    {
        .name = "renew",
        .run = cli_renew,
        .group = LOCKS,
        .arguments = "PATH --token N|--owner ID",
        .summary = "extend a lease",
        .text = "This extends a lease from now on, and prints its token.",
        .instead = " extend refresh prolong keepalive touch heartbeat ",
        .options = renew_options,
    },
    {
        .name = "release",
        .run = cli_release,
        .group = LOCKS,
        .arguments = "PATH --token N|--owner ID",
        .summary = "end a hold",
        .text = "This ends a hold.",
        .instead = " unlock free drop rm remove delete del end ",
        .options = release_options,
    },
    {
        .name = "break",
        .run = cli_break,
        .group = LOCKS,
        .arguments = "PATH --token N",
        .summary = "take exactly this hold away from its holder",
        .text =
            "This takes exactly this hold away from its holder, whoever that is.  The token, as "
            "'show' prints it, makes sure that it is the hold that you saw and no later one.",
        .instead = " steal kill force revoke force-unlock ",
        .options = break_options,
    },
    {
        .name = "run",
        .run = cli_run_command,
        .group = LOCKS,
        .arguments = "PATH... -- CMD [ARG]...",
        .summary = "hold locks while CMD runs; PATHs are on a mount",
        .text =
            "This takes the locks, all or none, runs CMD, and releases them when CMD and all its "
            "descendants have ended (see --command-only).  These include daemons, but not what "
            "another program starts for it, as systemd does for systemctl(1).  If some go on when "
            "CMD has ended, a line on standard error tells of them after five seconds.\n"
            "Each PATH is a file on a Holdfast mount; up to 16 are possible, all on the same "
            "mount.  You must be able to make these files, or to open them if they exist.  The "
            "locks exclude those that are taken by any other means, and stand in the same queue.\n"
            "With --any one of the locks is enough; up to 64 PATHs are possible.  With --at-least "
            "the locks are kept for so long from their grant on, also if CMD fails, or 'run' or "
            "its "
            "host dies.\n"
            "If the locks are lost, CMD and its descendants receive SIGTERM, and SIGKILL when the "
            "grace period ends.  The cluster grants an expired lock only after that, so a failover "
            "takes --ttl plus --grace.  '--grace 0' disables the delay and the SIGKILL.\n"
            "'HOLDFAST_LOCK' in the environment of CMD is the PATH of the lock, and "
            "'HOLDFAST_TOKEN' its fencing token.  Of several locks these are about the first; "
            "'HOLDFAST_TOKENS' has the tokens of all, in the order given.",
        .instead = " lock exec with flock do wrap command ",
        .options = run_options,
        .refused = OPTION_BIT(OPTION_CLUSTER) | OPTION_BIT(OPTION_MOUNT) | NO_JSON,
        .takes_command_line = true,
        .own_exits = true,
    },
    {
        .name = "status",
        .run = cli_status,
        .group = CLUSTER,
        .arguments = "",
        .summary = "nodes, leader, term, index, digest, counts, versions",
        .text =
            "This asks every member for its state, term, index, state digest, longest stalls of "
            "its "
            "loop, memory and version; and the cluster for its counts and its level.  Two nodes "
            "with the same index and different digests are an alarm.\n"
            "With --check it prints a line for each thing that is wrong, and nothing if all is "
            "well.",
        .instead = " state health info nodes ping ",
        .options = status_options,
    },
    {
        .name = "doctor",
        .run = cli_doctor,
        .group = CLUSTER,
        .arguments = "[-- OPTION...]",
        .summary = "what is wrong here and there, and what mends it",
        .text =
            "This looks at what of Holdfast is on this host, and at the cluster that belongs to "
            "it: a node's options in /etc/default/holdfastd, or as given behind '--', with its "
            "certificates and data; mounts, and those that should be there; names and ports, "
            "clocks, and which nodes reach which.  For each thing that is wrong it prints a "
            "sentence and the command that mends it.  It changes nothing.  As root it sees "
            "most.",
        .instead = " diagnose diag check health debug fix verify why ",
        .options = no_options,
        .takes_command_line = true,
    },
    {
        .name = "cluster",
        .verb = "create",
        .run = cli_cluster_create,
        .group = CLUSTER,
        .arguments = "",
        .summary = "make a cluster, with this machine as its first node",
        .text =
            "This makes a cluster whose first node is this machine: a private authority in "
            "/etc/holdfast/ca, certificates, /etc/holdfast/node.conf, the service 'holdfastd', and "
            "a "
            "mount on /locks.  Then it prints what to type on the other machines.  Only root can "
            "do "
            "this.\n"
            "It overwrites nothing.  After a failure the same command goes on where it stopped.",
        .instead = " new init bootstrap start setup found make ",
        .options = create_options,
        .refused = NO_CLUSTER,
        .is_offline = true,
    },
    {
        .name = "cluster",
        .verb = "join",
        .run = cli_cluster_join,
        .group = CLUSTER,
        .arguments = "WORD|HOST:PORT",
        .summary = "make this machine a node, or mount the locks here",
        .text =
            "This brings this machine into the cluster that made the join word WORD.  By that word "
            "it becomes a node with a mount on /locks, or gets the mount alone.  It makes a key of "
            "its own, which does not leave it, gets certificates from the machine that WORD names, "
            "and starts the services.  Only root can do this.\n"
            "Nodes get a vote so that the number of votes stays odd: of two nodes one is a "
            "standby, "
            "until there is a third.  With --standby it stays a standby until 'holdfast member "
            "promote' gives it a vote.\n"
            "A machine that has a node already, of a cluster that another one has taken over from, "
            "needs no word.  It names a node there, by its address for clients, and keeps its "
            "certificates and its id.  The old data is moved aside.\n"
            "It overwrites nothing.  After a failure the same command goes on where it stopped.",
        .instead = " enter connect add ",
        .options = join_options,
        .refused = OPTION_BIT(OPTION_CLUSTER) | OPTION_BIT(OPTION_MOUNT) | OPTION_BIT(OPTION_TLS),
    },
    {
        .name = "cluster",
        .verb = "invite",
        .run = cli_cluster_invite,
        .group = CLUSTER,
        .arguments = "[node|mount]",
        .summary = "make a join word for more machines",
        .text =
            "This prints a command that brings other machines into the cluster, as nodes or with a "
            "mount alone.  It works on a node that has the authority, which is the one where the "
            "cluster was made, and as root.  Whoever has a word can use it until it ends: keep it "
            "as "
            "you keep a password.",
        .instead = " token word invitation ticket ",
        .options = invite_options,
        .refused = NO_CLUSTER,
        .is_offline = true,
    },
    {
        .name = "cluster",
        .verb = "take-over",
        .run = cli_cluster_take_over,
        .group = CLUSTER,
        .arguments = "",
        .summary = "go on here when the other region is gone",
        .text =
            "This makes a new cluster of this machine's node, with all locks that it knows, when "
            "the majority of the old cluster is gone for good or for long.  It refuses to do so as "
            "long as a voter answers, or if a standby that answers knows more.  It says what is "
            "lost, and asks whether the other nodes are off: that is for you to know.  Then it "
            "waits until nobody can believe any more in a lock that this node does not know of, "
            "and starts the node.  At last it prints what to type on other machines.\n"
            "Only root can do this.  If it is interrupted, type the same again.",
        .instead = " takeover failover fail-over recover force ",
        .options = take_over_options,
        .refused = NO_CLUSTER | NO_JSON,
    },
    {
        .name = "cluster",
        .verb = "serve",
        .run = cli_cluster_serve,
        .group = CLUSTER,
        .arguments = "",
        .summary = "answer machines that join, until all words end",
        .text =
            "This answers machines that join, and ends when no join word is good any more.  The "
            "service 'holdfast-invitations' runs it, which 'cluster create' and 'cluster invite' "
            "start.  Where systemd does not run, type it yourself.  It logs each machine that "
            "joins "
            "or is refused.",
        .instead = " listen answer ",
        .options = no_options,
        .refused = NO_CLUSTER | NO_JSON,
        .is_offline = true,
    },
    {
        .name = "cluster",
        .verb = "level",
        .run = cli_cluster,
        .group = CLUSTER,
        .arguments = "",
        .summary = "what all nodes know, so that the cluster uses it",
        .text =
            "This shows the cluster's level: the newest that all its nodes know, and that it "
            "therefore uses.  It also shows what each node knows, and what keeps the level from "
            "rising.  As long as it has not risen, nodes can go back to the version before.\n"
            "With --hold the nodes keep the level as it is.  Each remembers that in its data "
            "directory, and one is enough.  --release lets it rise again; for that, every node "
            "must answer.",
        .instead = " upgrade ",
        .options = cluster_options,
    },
    {
        .name = "snapshot",
        .verb = "save",
        .run = cli_snapshot,
        .group = CLUSTER,
        .arguments = "FILE",
        .summary = "the present state as a SQLite database",
        .text = "This writes the present state as a SQLite database, whole or not at all.  It is a "
                "backup, from which 'holdfastd --restore' makes a cluster.",
        .instead = " backup dump export create make ",
        .options = no_options,
    },
    {
        .name = "member",
        .verb = "list",
        .run = cli_member,
        .group = CLUSTER,
        .arguments = "",
        .summary = "the nodes",
        .text = "This lists the nodes of the cluster.",
        .instead = " members nodes ls show ",
        .options = no_options,
    },
    {
        .name = "member",
        .verb = "add",
        .run = cli_member,
        .group = CLUSTER,
        .arguments = MEMBER,
        .summary = "add a node as a standby",
        .text = "This adds a node as a standby, which has no vote.",
        .instead = " join new create ",
        .options = no_options,
    },
    {
        .name = "member",
        .verb = "promote",
        .run = cli_member,
        .group = CLUSTER,
        .arguments = "ID",
        .summary = "give a standby a vote",
        .text = "This gives a standby a vote.  It is refused while one of three voters does not "
                "answer; if that one is gone, remove it first.",
        .instead = " voter ",
        .options = no_options,
    },
    {
        .name = "member",
        .verb = "demote",
        .run = cli_member,
        .group = CLUSTER,
        .arguments = "ID",
        .summary = "make a voter a standby",
        .text = "This makes a voter a standby.",
        .instead = " standby ",
        .options = no_options,
    },
    {
        .name = "member",
        .verb = "remove",
        .run = cli_member,
        .group = CLUSTER,
        .arguments = "ID",
        .summary = "take a node out of the cluster",
        .text = "This takes a node out of the cluster.  A leader hands its leadership over before.",
        .instead = " rm delete del leave ",
        .options = no_options,
    },
    {
        .name = "member",
        .verb = "replace",
        .run = cli_member,
        .group = CLUSTER,
        .arguments = "OLDID NEW" MEMBER,
        .summary = "put a new node in the place of another",
        .text =
            "This puts a new node in the place of one that is damaged or lost.  Start the new "
            "one first, with an empty data directory and 'holdfastd --join'.  A node that lost "
            "its data never returns under its old id, since it has forgotten how it voted.  The "
            "new node catches up as a standby; a dead old node is removed before the new one is "
            "promoted, a living one after.",
        .instead = " swap reseed ",
        .options = no_options,
    },
    {
        .name = "member",
        .verb = "move",
        .run = cli_member,
        .group = CLUSTER,
        .arguments = MEMBER,
        .summary = "give a node other addresses",
        .text =
            "This gives a node other addresses, while the cluster runs.  Restart the node with the "
            "same addresses in its own --member option, before or after.",
        .instead = " address readdress change ",
        .options = no_options,
    },
    {
        .name = "member",
        .verb = "check",
        .run = cli_member_check,
        .group = CLUSTER,
        .arguments = "ID",
        .summary = "can the cluster do without this node now?",
        .text = "This says whether a node may be stopped: whether the others that answer, hear a "
                "leader and have caught up are a majority without it.  It prints nothing if so.",
        .instead = " stop spare drain needed restart ",
        .options = no_options,
        .refused = OPTION_BIT(OPTION_JSON),
    },
    {
        .name = "leader",
        .verb = "transfer",
        .run = cli_leader,
        .group = CLUSTER,
        .arguments = "[ID]",
        .summary = "hand leadership over (to the best)",
        .text = "This hands leadership to a node, or to the best one.",
        .instead = " move change stepdown step-down elect ",
        .options = no_options,
    },
    {
        .name = "cert",
        .run = cli_cert,
        .group = CLUSTER,
        .arguments = "DIR KIND/NAME[=DNS-NAME,IP,...]...",
        .summary = "make certificates, and a private authority",
        .text =
            "This makes certificates for node/ID, mount/HOST, gateway/NAME or client/NAME.  "
            "Each gets a directory DIR/KIND-NAME, with ca.crt, tls.crt and tls.key.  If there is "
            "no private authority (DIR/ca.crt, DIR/ca.key) yet, the command makes one.  It "
            "overwrites nothing.",
        .instead = " certs certificate certificates ca tls ",
        .options = cert_options,
        .is_offline = true,
    },
    {
        .name = "policy",
        .verb = "check",
        .run = cli_policy,
        .group = POLICY,
        .arguments = "FILE SUBJECT VERB PATH",
        .summary = "may SUBJECT do VERB, and why (asks no node)",
        .text = "This tells whether SUBJECT may do VERB ('read', 'acquire', 'break' or 'admin') on "
                "PATH, by the policy in FILE, and why.  It asks no node.  PATH is a lock's name.  "
                "See holdfast-policy(5).",
        .instead = " access may can test explain ",
        .options = policy_options,
        .is_offline = true,
    },
    {
        .name = "help",
        .run = cli_help,
        .group = HELP,
        .arguments = "[COMMAND]",
        .summary = "what there is, or more about a command",
        .text = "This describes a command, with its options and exit statuses, as COMMAND --help "
                "does; without COMMAND it lists all of them.",
        .instead = " man usage commands ",
        .options = no_options,
        .refused = NO_CLUSTER,
        .is_offline = true,
    },
    {
        .name = "completion",
        .run = cli_completion,
        .group = HELP,
        .arguments = "bash|zsh|fish",
        .summary = "a script by which that shell completes all this",
        .text = "This prints a script by which the shell completes commands, options and files.  "
                "Where Holdfast is installed, shells find it by themselves; elsewhere type "
                "'source <(holdfast completion bash)'.",
        .instead = " complete completions autocomplete ",
        .options = no_options,
        .refused = NO_CLUSTER | NO_JSON,
        .is_offline = true,
    },
    {0},
};

const struct exit_row command_exits[] = {
    {"0", EXIT_OF_ALL, "It is done."},
    {"0", "top", "Somebody typed 'q', or the one view is printed."},
    {"0", "events", "Nobody reads the output any more."},
    {"1", EXIT_OF_ONLINE,
     "It was refused: the lock is held by another, not held, not yours, or forbidden."},
    {"1", "policy check", "Denied."},
    {"1", "member check", "The node is needed."},
    {"1", "cert", "There is a certificate of that name."},
    {"1", "cluster create", "Something that is there is in the way, or the node does not start."},
    {"1", "cluster take-over",
     "The old cluster still answers, another node knows more, or you did not confirm."},
    {"1", "cluster invite", "There is no such word, or this machine can't make any."},
    {"1", "cluster serve", "It can't listen at its port."},
    {"1", "status",
     "With --check: a node does not answer, is cut off or lags behind; a certificate ends within "
     "14 "
     "days; a disk has less than 10% or 1 GB of room; or the nodes have run different versions for "
     "more than a day."},
    {"1", "doctor", "Something is wrong."},
    {"1", "run", "The locks can't be had: there is no such directory, a limit is reached, ..."},
    {"2", EXIT_OF_ALL, "The arguments are wrong."},
    {"2", "run",
     "The arguments are wrong, or another 'run', under which this one was started, has the locks "
     "already."},
    {"65", "policy check", "The file is no policy."},
    {"66", "show", "Nobody holds the lock or waits for it."},
    {"66", "policy check", "The file can't be read."},
    {"69", EXIT_OF_ONLINE, "No node answers, or the cluster has no leader."},
    {"69", "run", "The cluster does not answer, has no leader, or is too busy."},
    {"70", "status", "Nodes at the same index have different digests."},
    {"71", "run", "No process can be made."},
    {"71", "cluster create", "A service does not start."},
    {"71", "cluster join", "A service does not start."},
    {"71", "cluster take-over", "A service does not start."},
    {"73", EXIT_OF_ALL, "The file, or the answer, can't be written."},
    {"75", EXIT_OF_ONLINE, "Time ran out (--wait, --timeout), or the cluster is too busy."},
    {"75", "run",
     "The locks are held by others (--wait 0), or did not become free in time.  "
     "--conflict-exit-code sets another status."},
    {"77", EXIT_OF_ONLINE, "You are not authorised."},
    {"77", "cluster create", "You are not root."},
    {"77", "cluster invite", "You are not root."},
    {"77", "cluster serve", "You are not root."},
    {"77", "run", "A directory is not writable for you, or you are not authorised."},
    {"78", "run", "A path is not on a Holdfast mount, where it would lock nothing."},
    {"79", "run", "The locks were lost before CMD and its descendants ended."},
    {"126", "run", "CMD can't be executed."},
    {"127", "run", "CMD does not exist."},
    {"128+N", "run", "Signal N ended CMD, or 'run' while it waited."},
    {"130", EXIT_OF_ONLINE, "The program was interrupted."},
    {"130", "top", "The program was interrupted, or its terminal is gone."},
    {"130", "events", "The program was interrupted, as by Ctrl-C."},
    {0},
};

char *command_name(const struct command_row *row)
{
    return row->verb != NULL ? xasprintf("%s %s", row->name, row->verb) : xstrdup(row->name);
}

const struct command_row *command_find(const char *name, const char *verb)
{
    for (const struct command_row *row = commands; row->name != NULL; row++)
        if (strcmp(row->name, name) == 0 &&
            (verb == NULL || (row->verb != NULL && strcmp(row->verb, verb) == 0)))
            return row;
    return NULL;
}

static bool is_own(const struct exit_row *row, const char *name)
{
    return strcmp(row->command, name) == 0;
}

bool command_exit_fits(const struct exit_row *row, const struct command_row *command)
{
    char *name = command_name(command);
    bool own = is_own(row, name), special = command->own_exits;
    for (const struct exit_row *r = command_exits; r->status != NULL && !special; r++)
        special = strcmp(r->status, row->status) == 0 && is_own(r, name);
    free(name);
    return own || (!special && (is_own(row, EXIT_OF_ALL) ||
                                (is_own(row, EXIT_OF_ONLINE) && !command->is_offline)));
}
