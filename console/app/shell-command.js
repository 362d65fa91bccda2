// Compiles a job's `command`, `shell`, `env` and `dir` to its script, and recovers them from a script. The result must equal that of job files
// byte for byte, so this file mirrors `src/domain/shell_command/`, and both are tested with its `vectors.json`.
import {
  ADD_CHECKS,
  CHECK_BYTES_MAX,
  COMMAND_START,
  DIR_END,
  HEADER,
  RUN,
  WAIT_END,
  WAIT_START,
} from './released-script.js'

/** @typedef {keyof typeof SHELL_LINES} Shell */
/** @typedef {{command: string, shell?: Shell, env?: Record<string, string | {secret: string}>, dir?: string}} ShellCommand */
/** @typedef {'empty' | 'characters' | 'interpreter' | 'size' | 'name' | 'param' | 'secret'} Reason */

export const SHELL_KIND = 'sh'

/** The longest script that the shell runner accepts. */
const SCRIPT_BYTES_MAX = 120_000
const PARAM_PREFIX = 'RAFTSMAN_PARAM_'
const DIR_START = "CDPATH='' cd -- "
const HOME = `"\${HOME?}"`
const HOME_OR_ROOT = `"\${HOME:-/}"`
const SHELL_HEADER = '#!/bin/sh\n# Compiled by Raftsman from command, shell, env and dir.\n'
const FIND_BASH = `set -- "$(command -v bash)"
[ -n "$1" ] || { echo 'bash is not on the PATH of the worker; install it, or use shell: sh' >&2; exit 127; }
`
/** For each shell, the text before the variables, and the text before the quoted command. */
const SHELL_LINES = {
  bash: { start: SHELL_HEADER + FIND_BASH, run: 'exec "$1" --noprofile --norc -e -o pipefail -c -- ' },
  sh: { start: SHELL_HEADER, run: 'exec /bin/sh -e -c -- ' },
}
export const SHELLS = /** @type {Shell[]} */ (Object.keys(SHELL_LINES))

/** @param {string} text */
const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`
/** @param {string} secret */
const secretValue = (secret) => `"\${${PARAM_PREFIX}${secret.toUpperCase().replace(/[-.]/g, '_')}?}"`
/** Returns the text after the path of `dir`. @param {Shell} [shell] */
const dirEnd = (shell) => (shell ? ' || exit 2\n' : DIR_END)
/** @param {string} command */
const isOneLine = (command) => !/\n[^\n]/.test(command)

/** Returns the payload that runs a command. `commandProblem` says whether the command is valid. @param {ShellCommand} source */
export function compileCommand(source) {
  const { command, shell, env = {}, dir } = source
  if (shell)
    return `${SHELL_LINES[shell].start}${preamble(source)}${SHELL_LINES[shell].run}${quoted(command)} ${shell}\n`
  if (isOneLine(command) && !Object.keys(env).length && dir === undefined) return command
  const hasShell = 'SHELL' in env
  let script = `${HEADER}${preamble(source)}raftsman_shell=${hasShell ? '"$SHELL"' : '/bin/sh'}\n${COMMAND_START}${quoted(command)}\n`
  if (!isOneLine(command)) script += ADD_CHECKS
  return script + (hasShell ? `${WAIT_START}${RUN} </dev/null${WAIT_END}` : `${RUN}\n`)
}

/** Returns the lines that set the variables and the directory. @param {ShellCommand} source */
function preamble({ shell, env = {}, dir }) {
  let script = ''
  for (const name of Object.keys(env).sort()) {
    const value = env[name]
    script += `export ${name}=${typeof value === 'string' ? quoted(value) : `${secretValue(value.secret)} # ${value.secret}`}\n`
  }
  if (dir === '~') script += DIR_START + HOME_OR_ROOT + dirEnd(shell)
  else if (dir !== undefined)
    script += DIR_START + (dir.startsWith('~/') ? HOME + quoted(dir.slice(1)) : quoted(dir)) + dirEnd(shell)
  return script
}

/**
 * Returns the first reason for which a job file would be rejected. The field is `command`, `dir` or `env.NAME`.
 * @param {ShellCommand} source @returns {{field: string, reason: Reason} | undefined}
 */
export function commandProblem(source) {
  const { command, shell, env = {}, dir } = source
  const isUnusable = (/** @type {string} */ text) => text.includes('\0') || text.includes('\r\n')
  const script = compileCommand(source)
  if (!/[^ \t\r\n]/.test(command)) return { field: 'command', reason: 'empty' }
  if (isUnusable(command)) return { field: 'command', reason: 'characters' }
  const interpreter = command.split('\n')[0].split(/[/ ]/).at(-1)
  if (script !== command && command.startsWith('#!') && interpreter !== shell)
    return { field: 'command', reason: 'interpreter' }
  for (const [name, value] of Object.entries(env)) {
    const field = `env.${name}`
    if (!/^[A-Za-z_]\w*$/.test(name)) return { field, reason: 'name' }
    if (name.startsWith(PARAM_PREFIX)) return { field, reason: 'param' }
    if (typeof value === 'string' && isUnusable(value)) return { field, reason: 'characters' }
    if (typeof value !== 'string' && !/^[\w.-]+$/.test(value.secret)) return { field, reason: 'secret' }
  }
  if (dir === '') return { field: 'dir', reason: 'empty' }
  if (dir && isUnusable(dir)) return { field: 'dir', reason: 'characters' }
  const checkBytes = shell || isOneLine(command) ? 0 : command.split('\n').length * CHECK_BYTES_MAX
  if (new TextEncoder().encode(script).length + checkBytes > SCRIPT_BYTES_MAX)
    return { field: 'command', reason: 'size' }
}

/**
 * Returns the command of a whole script as it was written, or nothing for any other script. Any single line is `plain`, so the caller
 * must check the job's kind. A `crontab` command has the crontab's spelling, and must not be compiled again.
 * @param {string} script @returns {(ShellCommand & {form: 'plain' | 'compiled' | 'crontab'}) | undefined}
 */
export function recoverCommand(script) {
  const cursor = new Cursor(script)
  const shell = SHELLS.find((name) => cursor.skip(SHELL_LINES[name].start))
  const isCompiled = Boolean(shell) || cursor.skip(HEADER)
  try {
    if (!isCompiled && !isOneLine(script)) return { ...readCrontab(cursor), form: 'crontab' }
    const source = isCompiled ? readCompiled(cursor, shell) : { command: script }
    if (compileCommand(source) === script && !commandProblem(source))
      return { ...source, form: isCompiled ? 'compiled' : 'plain' }
  } catch (error) {
    if (!(error instanceof UnknownForm)) throw error
  }
}

/** @param {Cursor} cursor @param {Shell} [shell] @returns {ShellCommand} */
function readCompiled(cursor, shell) {
  const variables = []
  while (cursor.skip('export ')) {
    const name = cursor.until('=')
    const isSecret = cursor.skip('"') && Boolean(cursor.until(' # '))
    variables.push([name, isSecret ? { secret: cursor.until('\n') } : cursor.quotedBefore('\n')])
  }
  let dir
  if (cursor.skip(DIR_START + HOME_OR_ROOT + dirEnd(shell))) dir = '~'
  else if (cursor.skip(DIR_START)) dir = (cursor.skip(HOME) ? '~' : '') + cursor.quotedBefore(dirEnd(shell))
  // The caller checks the remaining lines, by compiling the command again.
  cursor.until(shell ? SHELL_LINES[shell].run : COMMAND_START)
  const command = cursor.quotedBefore('')
  return { command, shell, env: Object.fromEntries(variables), dir }
}

/** @param {Cursor} cursor @returns {ShellCommand} */
function readCrontab(cursor) {
  cursor.expect('#!/bin/sh\n')
  // The import adds this line if the crontab does not set a shell.
  cursor.skip("export SHELL='/bin/sh'\n")
  const variables = []
  while (cursor.skip('export ')) {
    const name = cursor.until('=')
    if (/\W/.test(name)) throw new UnknownForm()
    variables.push([name, cursor.skip(`${secretValue(name)}\n`) ? { secret: name } : cursor.quotedBefore('\n')])
  }
  cursor.expect(`cd "\${HOME:-/}" || exit 1\n`)
  const end = cursor.skip(WAIT_START) || cursor.skip('run() (') ? WAIT_END : '\n'
  const escaped = (/** @type {string} */ text) => text.replaceAll('%', '\\%')
  let command
  if (cursor.skip('printf %s ')) {
    const input = escaped(cursor.quotedBefore(' | "$SHELL" -c ').replace(/\n$/, '')).replaceAll('\n', '%')
    command = `${escaped(cursor.quotedBefore(''))}%${input}`
  } else {
    cursor.expect('exec "$SHELL" -c ')
    command = escaped(cursor.quotedBefore(' </dev/null'))
  }
  if (cursor.rest !== end) throw new UnknownForm()
  return { command, env: Object.fromEntries(variables) }
}

class UnknownForm extends Error {}

/** The part of a script that has not been read. Its methods throw `UnknownForm` if the script continues differently. */
class Cursor {
  /** @param {string} script */
  constructor(script) {
    this.rest = script
  }

  /** Skips a text if it comes next, and returns whether it did. @param {string} text */
  skip(text) {
    const isNext = this.rest.startsWith(text)
    if (isNext) this.rest = this.rest.slice(text.length)
    return isNext
  }

  /** @param {string} text */
  expect(text) {
    if (!this.skip(text)) throw new UnknownForm()
  }

  /** Returns the text before the next `end`, and skips both. @param {string} end */
  until(end) {
    const at = this.rest.indexOf(end)
    if (at < 0) throw new UnknownForm()
    const text = this.rest.slice(0, at)
    this.rest = this.rest.slice(at + end.length)
    return text
  }

  /** Reads a quoted argument and the `end` that must follow it. @param {string} end */
  quotedBefore(end) {
    this.expect("'")
    let text = this.until("'")
    while (this.skip("\\''")) text += `'${this.until("'")}`
    this.expect(end)
    return text
  }
}
