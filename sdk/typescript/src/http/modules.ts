/** Node's HTTP modules. An `import` reads all their lazy exports, which loads the whole of `fetch` and doubles the SDK's import time. */
export const http = process.getBuiltinModule("node:http");
export const https = process.getBuiltinModule("node:https");
