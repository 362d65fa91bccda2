/** Finds the binary in the package for this platform, which npm installs as an optional dependency. */
const { optionalDependencies, repository } = require("./package.json");

const OWN_PACKAGE = `raftsman-bin-${process.platform}-${process.arch}`;
const HELP = `${repository.url.replace(/^git\+|\.git$/g, "")}/blob/main/docs/reference/packages.md`;

/**
 * Returns the path of the `raftsman` executable. Throws an error that names the alternatives if there is none.
 * @returns {string}
 */
function binaryPath() {
  try {
    return require.resolve(`${OWN_PACKAGE}/raftsman`);
  } catch (cause) {
    const problem =
      OWN_PACKAGE in optionalDependencies
        ? `the package ${OWN_PACKAGE} is not installed. It needs glibc, so not Alpine, and npm must not omit optional dependencies`
        : `there is no Raftsman binary for ${process.platform} on ${process.arch}`;
    throw new Error(`${problem}. You can also run the container image, use WSL on Windows, or build it with cargo: ${HELP}`, { cause });
  }
}

module.exports = { binaryPath };
