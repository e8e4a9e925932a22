// Prints the public names of the Node.js client: the module's exports, and the declarations of holdfast.d.ts.
//
//   node node_names.cjs CLIENT-DIRECTORY
//
// NODE_PATH must be the directory that tests/lint/node/install prints.
"use strict";

const path = require("node:path");
const { isConstructorDeclaration, isTypeLiteralNode } = require("typescript/ast/is");
const { API, SymbolFlags } = require("typescript/sync");

const directory = path.resolve(process.argv[2]);
using api = new API();
// With strictNullChecks, an optional parameter would be a union with undefined, which has no members.
const program = api.createProgram([path.join(directory, "holdfast.d.ts")], { strictNullChecks: false, types: [] });
const file = program.getSourceFile(path.join(directory, "holdfast.d.ts"));
const { checker } = program.getProject();

/** Returns the declarations of a symbol that are in the client, which omits what a class inherits from Error. */
const ownDeclarations = (symbol) =>
  symbol.declarations.filter((handle) => handle.path === file.path).map((handle) => handle.resolve());

/** Returns the members of a type that the client declares. */
const ownMembers = (type) => checker.getPropertiesOfType(type).filter((member) => ownDeclarations(member).length);

/** Prints the options that a function accepts. */
function printOptions(name, declaration) {
  for (const parameter of declaration.parameters || []) {
    for (const option of ownMembers(checker.getTypeAtLocation(parameter))) console.log(`${name}({${option.name}})`);
  }
}

function printMember(name, member) {
  for (const declaration of ownDeclarations(member)) {
    const label = `${name}.${declaration.name.getText(file)}`;
    console.log(label);
    printOptions(label, declaration);
    if (declaration.type && isTypeLiteralNode(declaration.type)) {
      for (const field of ownMembers(checker.getTypeAtLocation(declaration))) printMember(label, field);
    }
  }
}

for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(file))) {
  const type = checker.getDeclaredTypeOfSymbol(symbol);
  console.log(symbol.name);
  for (const member of ownMembers(type)) printMember(symbol.name, member);
  for (const declaration of ownDeclarations(symbol)) {
    for (const node of [declaration, ...(declaration.members || []).filter(isConstructorDeclaration)]) {
      printOptions(symbol.name, node);
    }
  }
}

for (const [name, value] of Object.entries(require(path.join(directory, "holdfast.js")))) {
  console.log(`exports.${name}`);
  const prototype = value.prototype || {};
  for (const method of Object.getOwnPropertyNames(prototype)) {
    if (!/^(_|constructor$)/.test(method)) console.log(`exports.${name}.${method}`);
  }
  if (prototype instanceof Error) console.log(`exports.${name} extends ${Object.getPrototypeOf(value).name}`);
}

// The module does not export the classes of locks, so their declared methods are looked up in lib/lease.js.
const classes = require(path.join(directory, "lib/lease.js"));
for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(file))) {
  if (!(symbol.name in classes)) continue;
  for (const member of ownMembers(checker.getDeclaredTypeOfSymbol(symbol))) {
    if (member.flags & SymbolFlags.Method && member.name in classes[symbol.name].prototype) {
      console.log(`${symbol.name}.prototype.${member.name}`);
    }
  }
}
