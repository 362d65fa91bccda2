// Compiles a job's `command`, `env` and `dir` to its script, and recovers them from a script. The result must equal that of job files
// byte for byte, so this file mirrors `src/domain/shell_command/`, and both are tested with its `vectors.json`.

/** @typedef {{command: string, env?: Record<string, string | {secret: string}>, dir?: string}} ShellCommand */
/** @typedef {'empty' | 'characters' | 'interpreter' | 'size' | 'name' | 'param' | 'secret'} Reason */

export const SHELL_KIND = 'sh'

/** The longest script that the shell runner accepts. */
const SCRIPT_BYTES_MAX = 120_000
const PARAM_PREFIX = 'RAFTSMAN_PARAM_'
const HEADER = '#!/bin/sh\n# Compiled by Raftsman from command, env and dir.\n'
const DIR_START = "CDPATH='' cd -- "
const DIR_END = " 2>/dev/null || { echo 'the directory in dir is missing or cannot be entered' >&2; exit 2; }\n"
const HOME = `"\${HOME?}"`
const HOME_OR_ROOT = `"\${HOME:-/}"`
const COMMAND_START = 'raftsman_command='
const ADD_CHECKS = `# Stop at the first line that fails. The shell's parser decides where a check can follow: not in text, where a lone < is valid.
"$raftsman_shell" -n -c -- "$raftsman_command" || exit
raftsman_command=$(
  newline='
' before='' after=$raftsman_command$newline
  parses() { "$raftsman_shell" -n -c -- "$before$code$1\${line#"$code"}$newline$after" 2>/dev/null; }
  turns_off() {
    [ "$1" = set ] || return
    while shift; do case "$1 $2" in (' '|'-- '*|*\\;*\\ ?*) return 1 ;; (+*o\\ errexit*) return ;; esac; case $1 in (+*e*) return ;; esac; done
  }
  # The stop returns instead of exiting wherever set -e is ignored, such as in a condition. A subshell that stops
  # signals the main shell, which fails if the exit code was lost, such as in a pipeline.
  printf %s 'raftsman_stop() { (set -e; (exit "$1"); :); case $? in (0) return "$1"; esac; raftsman_stopped=1; ' \\
    'echo "line $2 failed with exit code $1" >&2; kill -s URG $$ 2>/dev/null; exit "$1"; }; ' \\
    'raftsman_lost() { case $1\${raftsman_stopped-} in (0) echo "a line failed in a subshell" >&2; exit 1; esac; }; '
  # The signal would interrupt a wait for a background job.
  case $after in (*[!\\&]\\&[[:space:]]*wait*|*wait*[!\\&]\\&[[:space:]]*) ;; (*) printf %s 'trap "raftsman_lost \\$?" URG; '; esac
  set -f
  number=0
  while [ -n "$after" ]; do
    line=\${after%%"$newline"*} after=\${after#*"$newline"}
    number=$((number + 1))
    code=$line check=' case $? in (0) ;; (*) raftsman_stop "$?" '$number'; esac'
    while [ -n "$code" ] && parses '<'; do
      case $code in (*[[:blank:]\\;]\\#*) code=\${code%[[:blank:]\\;]\\#*} ;; (*) code=''; esac
    done
    words=\${code%"\${code##*[![:blank:]]}"} words=\${words#"\${words%%[![:blank:]]*}"}
    ! turns_off \${words%\\;} || check=' raftsman_stop() { return "$1"; }'
    if [ -n "$words" ] && parses ' ; :'; then check=" ;$check"
    elif [ "$words" = "\${words%\\;}" ] || ! parses ' :'; then check=''; fi
    printf '%s\\n' "$code$check\${line#"$code"}"
    before=$before$line$newline
  done
) || exit
`
const CHECK_BYTES_MAX = 55
const RUN = 'exec "$raftsman_shell" -c "$raftsman_command"'
const WAIT_START = "trap '' TERM\nrun() (trap - TERM; "
const WAIT_END = `)
# Like cron, read both outputs until all background processes have closed them.
exec 3>&1
exit "$({ { { run 2>&5 3>&- 4>&- 5>&-; echo $? >&4; } | command -p cat >&3; } 5>&1 | command -p cat >&2; } 4>&1)"
`

/** @param {string} text */
const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`
/** @param {string} secret */
const secretValue = (secret) => `"\${${PARAM_PREFIX}${secret.toUpperCase().replace(/[-.]/g, '_')}?}"`
/** @param {string} command */
const isOneLine = (command) => !/\n[^\n]/.test(command)

/** Returns the payload that runs a command. `commandProblem` says whether the command is valid. @param {ShellCommand} source */
export function compileCommand({ command, env = {}, dir }) {
  const names = Object.keys(env).sort()
  if (isOneLine(command) && !names.length && dir === undefined) return command
  let script = HEADER
  for (const name of names) {
    const value = env[name]
    script += `export ${name}=${typeof value === 'string' ? quoted(value) : `${secretValue(value.secret)} # ${value.secret}`}\n`
  }
  if (dir === '~') script += DIR_START + HOME_OR_ROOT + DIR_END
  else if (dir !== undefined)
    script += DIR_START + (dir.startsWith('~/') ? HOME + quoted(dir.slice(1)) : quoted(dir)) + DIR_END
  const hasShell = names.includes('SHELL')
  script += `raftsman_shell=${hasShell ? '"$SHELL"' : '/bin/sh'}\n${COMMAND_START}${quoted(command)}\n`
  if (!isOneLine(command)) script += ADD_CHECKS
  return script + (hasShell ? `${WAIT_START}${RUN} </dev/null${WAIT_END}` : `${RUN}\n`)
}

/**
 * Returns the first reason for which a job file would be rejected. The field is `command`, `dir` or `env.NAME`.
 * @param {ShellCommand} source @returns {{field: string, reason: Reason} | undefined}
 */
export function commandProblem(source) {
  const { command, env = {}, dir } = source
  const isUnusable = (/** @type {string} */ text) => text.includes('\0') || text.includes('\r\n')
  const script = compileCommand(source)
  if (!/[^ \t\r\n]/.test(command)) return { field: 'command', reason: 'empty' }
  if (isUnusable(command)) return { field: 'command', reason: 'characters' }
  if (script !== command && command.startsWith('#!')) return { field: 'command', reason: 'interpreter' }
  for (const [name, value] of Object.entries(env)) {
    const field = `env.${name}`
    if (!/^[A-Za-z_]\w*$/.test(name)) return { field, reason: 'name' }
    if (name.startsWith(PARAM_PREFIX)) return { field, reason: 'param' }
    if (typeof value === 'string' && isUnusable(value)) return { field, reason: 'characters' }
    if (typeof value !== 'string' && !/^[\w.-]+$/.test(value.secret)) return { field, reason: 'secret' }
  }
  if (dir === '') return { field: 'dir', reason: 'empty' }
  if (dir && isUnusable(dir)) return { field: 'dir', reason: 'characters' }
  const checkBytes = isOneLine(command) ? 0 : command.split('\n').length * CHECK_BYTES_MAX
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
  const isCompiled = cursor.skip(HEADER)
  try {
    if (!isCompiled && !isOneLine(script)) return { ...readCrontab(cursor), form: 'crontab' }
    const source = isCompiled ? readCompiled(cursor) : { command: script }
    if (compileCommand(source) === script && !commandProblem(source))
      return { ...source, form: isCompiled ? 'compiled' : 'plain' }
  } catch (error) {
    if (!(error instanceof UnknownForm)) throw error
  }
}

/** @param {Cursor} cursor @returns {ShellCommand} */
function readCompiled(cursor) {
  const variables = []
  while (cursor.skip('export ')) {
    const name = cursor.until('=')
    const isSecret = cursor.skip('"') && Boolean(cursor.until(' # '))
    variables.push([name, isSecret ? { secret: cursor.until('\n') } : cursor.quotedBefore('\n')])
  }
  let dir
  if (cursor.skip(DIR_START + HOME_OR_ROOT + DIR_END)) dir = '~'
  else if (cursor.skip(DIR_START)) dir = (cursor.skip(HOME) ? '~' : '') + cursor.quotedBefore(DIR_END)
  // The caller checks the remaining lines, by compiling the command again.
  cursor.until(COMMAND_START)
  const command = cursor.quotedBefore('\n')
  return { command, env: Object.fromEntries(variables), dir }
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
