/** The program of a child process. It is an ES module in both builds, so that it can import handlers of either format. */
import { serve } from "./serve.js";
import { guardProcess } from "./watchdog.js";

const memoryMaxMiB = Number(process.argv[2]);
guardProcess(memoryMaxMiB);
serve((url) => import(url), memoryMaxMiB);
