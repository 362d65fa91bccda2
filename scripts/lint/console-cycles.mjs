// Fails if the console's modules import each other in a cycle. A lazy import counts too, but an import in a JSDoc type does not.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const CONSOLE = join(import.meta.dirname, '../../console')
const FOLDERS = ['app', 'components', 'locales', 'pages']
const COMMENT = /\/\*\*[\s\S]*?\*\/|^\s*\/\/.*/gm
const RELATIVE_IMPORT = /(?:\bfrom |\bimport[ (])'(\.[^']+\.js)'/g

function importsOf(file) {
  const code = readFileSync(join(CONSOLE, file), 'utf8').replace(COMMENT, '')
  return [...code.matchAll(RELATIVE_IMPORT)].map(([, path]) => join(file, '..', path))
}

const visited = new Set()

/** A depth-first search. `path` holds the modules that have led to `file`. */
function findCycles(file, path) {
  if (path.includes(file)) return [[...path.slice(path.indexOf(file)), file]]
  if (visited.has(file)) return []
  visited.add(file)
  return importsOf(file).flatMap((imported) => findCycles(imported, [...path, file]))
}

const files = FOLDERS.flatMap((folder) => readdirSync(join(CONSOLE, folder)).map((name) => join(folder, name)))
const cycles = files.filter((file) => file.endsWith('.js')).flatMap((file) => findCycles(file, []))
for (const cycle of cycles) console.error(`Import cycle: ${cycle.join(' -> ')}`)
if (cycles.length > 0) {
  console.error('Move what these modules share into a module that imports none of them.')
  process.exit(1)
}
