// This file is outside src/main/java, because javac compiles a whole application as this module if it finds the file
// on the application's source path.

/** Cluster-wide locks through a Holdfast HTTP gateway. */
module holdfast {
    requires com.google.gson;

    exports holdfast;
}
