/* The schema of a Terraform provider, from its generated bindings for JavaScript.
 *
 * A binding has a class for each resource type and each of its blocks.  The accessors read attributes through typed
 * functions, such as getStringAttribute('location'), and the HCL conversion tables distinguish blocks from attributes.
 * Substituting our own base classes therefore reveals the schema.  It does not reveal which optional attributes are
 * computed (only `id` is assumed to be), block limits above one, deprecated arguments or valid values. */
"use strict";
const fs = require("fs");
const Module = require("module");
const path = require("path");

class Described {
    constructor(parent, name) {
        this.terraformResource = parent;
        this.terraformAttribute = name;
    }
    getStringAttribute(name) { return {name, type: "string"}; }
    getNumberAttribute(name) { return {name, type: "number"}; }
    getBooleanAttribute(name) { return {name, type: "bool"}; }
    getListAttribute(name) { return {name, type: ["list", "string"]}; }
    getNumberListAttribute(name) { return {name, type: ["list", "number"]}; }
    getStringMapAttribute(name) { return {name, type: ["map", "string"]}; }
    getNumberMapAttribute(name) { return {name, type: ["map", "number"]}; }
    getBooleanMapAttribute(name) { return {name, type: ["map", "bool"]}; }
    getAnyMapAttribute(name) { return {name, type: ["map", "dynamic"]}; }
    interpolationForAttribute(name) { return {name, type: "dynamic"}; }
}
class Many extends Described {
    constructor(parent, name, isSet) {
        super(parent, name);
        this.wrapsSet = isSet;
    }
}
const asSet = ({name, type}) => ({name, type: Array.isArray(type) ? ["set", type[1]] : type});
const base = {
    ComplexObject: class extends Described {},
    ComplexList: Many,
    ComplexMap: Many,
    StringMap: function (parent, name) { return {name, type: ["map", "string"]}; },
    TerraformResource: class extends Described {},
    TerraformDataSource: class extends Described {},
    TerraformProvider: class extends Described {},
    Fn: {tolist: asSet},
    Token: {asNumberList: (list) => ({name: list.name, type: [list.type[0], "number"]}), asNumber: (value) => value},
};
const load = Module._load;
Module._load = (name, ...rest) => (name === "cdktn" || name === "cdktf" ? base : load(name, ...rest));

const capital = (word) => word[0].toUpperCase() + word.slice(1);
const simple = {string: "string", number: "number", boolean: "bool", any: "dynamic"};

/* The arguments that HCL accepts, by name: {isBlock, kind, of}. */
function given(writer) {
    const entry = /(\w+): \{\s*value: .*\s*isBlock: (true|false),\s*type: "(\w+)",\s*storageClassType: "(\w+)"/g;
    return Object.fromEntries(
        [...String(writer).matchAll(entry)].map(([, name, isBlock, kind, of]) => [name, {isBlock: isBlock === "true", kind, of}]));
}

/* The table for the fields of a block, by its entry in the table above. */
function tableOf({of}, binding) {
    const writer = of.replace(/(List|Map)$/, "");
    return given(binding[`${writer[0].toLowerCase()}${writer.slice(1)}ToHclTerraform`]);
}

/* The schema of the block that a binding's object represents: {attributes, blocks}. */
function describe(object, table, binding) {
    const block = {attributes: [], blocks: []};
    const methods = Object.getPrototypeOf(object);
    const accessors = Object.getOwnPropertyDescriptors(methods);
    for (const [key, accessor] of Object.entries(accessors)) {
        if (!accessor.get || key === "internalValue" || (key.endsWith("Input") && key.slice(0, -5) in accessors))
            continue;
        const value = object[key];
        const name = value.terraformAttribute ?? value.name;
        const isGiven = Boolean(accessor.set) || `put${capital(key)}` in methods;
        const isOptional = `reset${capital(key)}` in methods;
        const entry = table[name];
        if (isGiven && !entry)
            throw new Error(`${methods.constructor.name}: ${name} is not in the table of what can be given`);

        let {type} = value;
        if (value instanceof Described) {
            const isMany = value instanceof Many;
            const inner = describe(isMany ? value.get(0) : value, entry ? tableOf(entry, binding) : {}, binding);
            if (entry?.isBlock) {
                const isSingle = entry.kind === "struct";
                block.blocks.push({name, inner, nesting: isSingle ? "single" : entry.kind, min: isOptional || isSingle ? 0 : 1,
                    max: isMany || isSingle ? 0 : 1});
                continue;
            }
            type = [value.wrapsSet ? "set" : "list", typeOf(inner)];
        }
        block.attributes.push({name, type, required: isGiven && !isOptional, optional: isGiven && isOptional,
            computed: !isGiven || (isOptional && name === "id")});
    }
    return block;
}

/* Describe the provider's own configuration, which has a conversion table but no accessors. */
function describeProvider(table, binding) {
    const block = {attributes: [], blocks: []};
    for (const [name, entry] of Object.entries(table)) {
        const element = simple[entry.of.replace(/(List|Map)$/, "")];
        if (entry.isBlock)
            block.blocks.push({name, inner: describeProvider(tableOf(entry, binding), binding), nesting: entry.kind, min: 0, max: 0});
        else
            block.attributes.push({name, type: entry.kind === "simple" ? element : [entry.kind, element], optional: true,
                required: false, computed: false});
    }
    return block;
}

/* The type of an attribute that has the fields of a block. */
function typeOf(block) {
    return ["object", Object.fromEntries([
        ...block.attributes.map(({name, type}) => [name, type]),
        ...block.blocks.map(({name, nesting, inner}) => [name, [nesting, typeOf(inner)]])])];
}

/* Return the schema of the file's subclass of `parent`, or null if the file does not exist. */
function read(folder, file, parent) {
    const index = path.join(folder, "lib", file, "index.js");
    if (!fs.existsSync(index))
        return null;
    const binding = require(index);
    const type = Object.values(binding).find((one) => one.prototype instanceof parent);
    const table = given(type.prototype.synthesizeHclAttributes);
    return parent === base.TerraformProvider ? describeProvider(table, binding) : describe(new type({}, "one", {}), table, binding);
}

/* {provider, resources, dataSources}: the schema of provider `name`, with these types of resources and data sources.
 * Those that it does not have are left out. */
exports.schema = (folder, name, resources, dataSources) => {
    if (!fs.existsSync(path.join(folder, "lib", "provider")))
        throw new Error(`there are no bindings in ${folder}`);
    const dashes = (type) => type.slice(name.length + 1).replaceAll("_", "-");
    const all = (types, prefix, parent) => Object.fromEntries(
        types.map((type) => [type, read(folder, prefix + dashes(type), parent)]).filter(([, block]) => block));
    return {
        provider: read(folder, "provider", base.TerraformProvider),
        resources: all(resources, "", base.TerraformResource),
        dataSources: all(dataSources, `data-${name}-`, base.TerraformDataSource),
    };
};
