// Prints the public API of the built TypeScript package, one entry per line.
//
//     node typescript_api.cjs PACKAGE_DIRECTORY
//
// NODE_PATH must contain TypeScript 6, because TypeScript 7 has no JavaScript API.
// Each parameter and each member of a union is a separate entry, so that an addition changes no existing entry.
const { realpathSync } = require("node:fs");
const { join } = require("node:path");
const ts = require("typescript");

const directory = realpathSync(process.argv[2]);
const manifest = require(join(directory, "package.json"));
const modules = Object.entries(manifest.exports)
  .filter(([, files]) => files.default)
  .map(([subpath, files]) => ({
    name: join(manifest.name, subpath),
    conditions: Object.keys(files),
    file: join(directory, files.default.replace(/\.js$/, ".d.ts")),
  }));
const program = ts.createProgram(
  modules.map(({ file }) => file),
  { module: ts.ModuleKind.NodeNext, lib: ["lib.es2023.d.ts"], types: [] },
);
const checker = program.getTypeChecker();
const printer = ts.createPrinter({ removeComments: true });
const entries = new Set();

for (const { name, conditions, file } of modules) {
  for (const condition of conditions) entries.add(`${name} has the export condition ${condition}`);
  for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)))) {
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    const path = `${name}.${exported.name}`;
    const isValue = symbol.flags & ts.SymbolFlags.Value && !exported.declarations.some(ts.isTypeOnlyExportDeclaration);
    if (isValue) entries.add(`${path} is a value`);
    for (const node of symbol.declarations) {
      if (ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node)) describeObjectType(path, node);
      else describe(path, node);
      if (isValue && ts.isClassDeclaration(node)) describeStaticMembers(path, node);
    }
  }
}
console.log([...entries].sort().join("\n"));

function describeObjectType(path, node) {
  entries.add(`${path}${typeParameters(node)} is a type`);
  for (const parent of node.heritageClauses?.flatMap((clause) => clause.types) ?? []) entries.add(`${path} extends ${print(parent)}`);
  // The checker also returns inherited members.
  const properties = checker.getTypeAtLocation(node).getProperties();
  for (const member of properties.flatMap((property) => property.declarations ?? []).filter(isPublic)) {
    describe(`${path}.${print(member.name)}`, member);
  }
  for (const member of node.members) {
    if (!member.name && !ts.isConstructorDeclaration(member)) entries.add(`${path} ${print(member)}`);
  }
}

function describeStaticMembers(path, node) {
  for (const member of node.members.filter(isPublic)) {
    if (ts.isConstructorDeclaration(member)) describe(`${path} constructor`, member);
    else if (hasModifier(member, ts.ModifierFlags.Static)) describe(`${path} static ${print(member.name)}`, member);
  }
}

function describe(path, node) {
  const name = `${path}${node.questionToken ? "?" : ""}${typeParameters(node)}`;
  if (ts.isTypeAliasDeclaration(node)) {
    for (const choice of ts.isUnionTypeNode(node.type) ? node.type.types : [node.type]) entries.add(`${name} includes ${print(choice)}`);
  } else if (node.parameters && !ts.isGetAccessor(node)) {
    const required = node.parameters.filter((parameter) => !parameter.questionToken);
    const types = required.map((parameter) => `${parameter.dotDotDotToken ? "..." : ""}${print(parameter.type)}`);
    entries.add(`${name}(${types.join(", ")})${node.type ? `: ${print(node.type)}` : ""}`);
    node.parameters.forEach((parameter, index) => {
      if (parameter.questionToken) entries.add(`${path} optional parameter ${index}: ${print(parameter.type)}`);
    });
  } else {
    const isReadonly = ts.isGetAccessor(node) || hasModifier(node, ts.ModifierFlags.Readonly);
    entries.add(`${name}: ${print(node.type ?? node.initializer)}${isReadonly ? " (readonly)" : ""}`);
  }
}

function isPublic(member) {
  const isPrivate = hasModifier(member, ts.ModifierFlags.Private) || (member.name && ts.isPrivateIdentifier(member.name));
  const isInternal = ts.getJSDocTags(member).some((tag) => tag.tagName.text === "internal");
  return !isPrivate && !isInternal && member.getSourceFile().fileName.startsWith(join(directory, "dist"));
}

function hasModifier(node, flag) {
  return (ts.getCombinedModifierFlags(node) & flag) !== 0;
}

function typeParameters(node) {
  return node.typeParameters ? `<${node.typeParameters.map(print).join(", ")}>` : "";
}

function print(node) {
  return printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile()).replace(/\s+/g, " ");
}
