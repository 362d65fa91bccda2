// Module hooks that let Node load the console's files, using the import map of its page.
import { readFileSync } from 'node:fs'

let folder = ''
let imports = {}

export function initialize(consoleUrl) {
  folder = consoleUrl
  const page = readFileSync(new URL('index.html', folder), 'utf8')
  imports = JSON.parse(/type="importmap"[^>]*>([^<]*)</.exec(page)[1]).imports
}

export const resolve = (name, context, next) => next(name in imports ? new URL(`vendor/${imports[name].split('/').at(-1)}`, folder).href : name, context)

export const load = (url, context, next) => next(url, url.startsWith(folder) ? { ...context, format: 'module' } : context)
