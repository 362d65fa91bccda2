// Bundles the package's JavaScript, because Node spends most of an import on finding and linking its files. build.sh runs this.
const entries = ["index", "testing/index", "nestjs/index", "worker/isolation/serve", "worker/isolation/watchdog"];

export default {
  input: Object.fromEntries(entries.map((name) => [name, `dist/modules/${name}.js`])),
  external: [/^@nestjs\//],
  platform: "node",
  // src/worker/error-origin.ts recognizes the name of a chunk.
  output: ["esm", "cjs"].map((format) => ({ format, dir: `dist/${format}`, chunkFileNames: "raftsman-chunk-[hash].js", keepNames: true })),
};
