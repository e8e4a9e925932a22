/* Run a command, such as `terraform validate`, with providers that know their schema and nothing else:
 *
 *     node with-schemas.js MODULE NAME=BINDING... -- COMMAND...
 *
 * MODULE is a directory with *.tf files, NAME a hashicorp provider, and BINDING the directory of its bindings (see
 * bindings.js).  Terraform can initialise, validate, and test with `mock_provider`.  It finds the providers through
 * TF_REATTACH_PROVIDERS; they serve plugin protocol 5 on sockets that only this user can reach.  The exit status is
 * that of the command. */
"use strict";
const {spawn} = require("child_process");
const fs = require("fs");
const http2 = require("http2");
const os = require("os");
const path = require("path");
const {schema} = require("./bindings.js");

/* ---- Protocol buffers: the numbers are those of the fields in Terraform's tfplugin5.proto ---------------------------- */

function varint(value) {
    const bytes = [];
    for (; value > 127; value = Math.floor(value / 128))
        bytes.push((value % 128) | 128);
    return Buffer.from([...bytes, value]);
}

/* Encode a message from [field number, value] pairs of numbers, booleans, strings or messages.  Values that are 0 or
 * false are omitted. */
function message(...fields) {
    return Buffer.concat(fields.filter(([, value]) => value !== 0 && value !== false).flatMap(([number, value]) => {
        if (typeof value === "number" || value === true)
            return [varint(number * 8), varint(Number(value))];
        const bytes = Buffer.from(value);
        return [varint(number * 8 + 2), varint(bytes.length), bytes];
    }));
}

const NESTING = {single: 1, list: 2, set: 3, map: 4};

function encodeBlock({attributes, blocks}) {
    return message(
        ...attributes.map(({name, type, required, optional, computed}) => [2, message(
            [1, name], [2, JSON.stringify(type)], [4, required], [5, optional], [6, computed])]),
        ...blocks.map(({name, inner, nesting, min, max}) => [3, message(
            [1, name], [2, encodeBlock(inner)], [3, NESTING[nesting]], [4, min], [5, max])]));
}
const encodeSchema = (block) => message([2, encodeBlock(block)]);
const encodeMap = (number, blocks) => Object.entries(blocks).map(
    ([name, block]) => [number, message([1, name], [2, encodeSchema(block)])]);

/* ---- gRPC ------------------------------------------------------------------------------------------------------------ */

/* Serve GetSchema.  Every other call gets an empty response, which means success. */
function serve(socket, known) {
    const answer = message([1, encodeSchema(known.provider)], ...encodeMap(2, known.resources), ...encodeMap(3, known.dataSources));
    const server = http2.createServer({settings: {maxConcurrentStreams: 100}});
    server.on("stream", (stream, headers) => {
        stream.on("error", () => {}); // Terraform may be gone.
        stream.resume();
        stream.respond({":status": 200, "content-type": "application/grpc"}, {waitForTrailers: true});
        stream.on("wantTrailers", () => stream.sendTrailers({"grpc-status": "0"}));
        const body = headers[":path"] === "/tfplugin5.Provider/GetSchema" ? answer : Buffer.alloc(0);
        const length = Buffer.alloc(5);
        length.writeUInt32BE(body.length, 1);
        stream.end(Buffer.concat([length, body]));
    });
    return new Promise((resolve) => server.listen(socket, () => resolve(server)));
}

/* The types of resources (or data sources: `data`) that the files of a module name. */
function types(module, kind, provider) {
    const texts = fs.readdirSync(module).filter((name) => name.endsWith(".tf"))
        .map((name) => fs.readFileSync(path.join(module, name), "utf8"));
    const found = texts.join("\n").matchAll(new RegExp(`^\\s*${kind}\\s+"(${provider}_\\w+)"`, "gm"));
    return [...new Set([...found].map(([, type]) => type))];
}

/* Apply to the schema of azurerm 4 the changes of version 5 that affect the Azure module.  Remove this function when
 * tests/deploy/azure uses bindings of version 5. */
function upgradeAzurerm({resources}) {
    const subnet = resources.azurerm_subnet;
    if (!subnet)
        return;
    const service = {name: "service", type: "string", required: true, optional: false, computed: false};
    subnet.attributes = subnet.attributes.filter(({name}) => name !== "service_endpoints");
    subnet.blocks.push({name: "service_endpoint", inner: {attributes: [service], blocks: []}, nesting: "list", min: 0, max: 0});
}

async function main(module, ...rest) {
    const end = rest.indexOf("--");
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), "schemas-"));
    process.on("exit", () => fs.rmSync(folder, {recursive: true}));
    const reattach = {};
    for (const argument of rest.slice(0, end)) {
        const [name, binding] = argument.split("=");
        const socket = path.join(folder, name);
        const known = schema(path.resolve(binding), name, types(module, "resource", name), types(module, "data", name));
        upgradeAzurerm(known);
        await serve(socket, known);
        reattach[`registry.terraform.io/hashicorp/${name}`] = {
            Protocol: "grpc", ProtocolVersion: 5, Pid: process.pid, Test: true, Addr: {Network: "unix", String: socket}};
    }
    const [command, ...given] = rest.slice(end + 1);
    const child = spawn(command, given, {stdio: "inherit", env: {...process.env, TF_REATTACH_PROVIDERS: JSON.stringify(reattach)}});
    process.exit(await new Promise((resolve, reject) => {
        child.on("error", reject);
        child.on("exit", (code, signal) => resolve(signal ? 1 : code));
    }));
}

main(...process.argv.slice(2)).catch((error) => {
    console.error(`with-schemas: ${error.message}`);
    process.exit(1);
});
