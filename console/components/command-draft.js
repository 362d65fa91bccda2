// Converts between the job form's text fields for a command and the job's script.
import { commandProblem, compileCommand, recoverCommand, SHELL_KIND, SHELLS } from '../app/shell-command.js'
import { t } from '../app/i18n.js'

/** @typedef {{command: string, shell: string, env: string, dir: string}} CommandDraft `env` holds one `NAME=value` per line */
/** @typedef {import('../app/shell-command.js').ShellCommand} ShellCommand */

/** A reference to a secret parameter is spelled as in job files. */
const SECRET_REFERENCE = /^\s*\{\s*secret:(.*)\}\s*$/

/** @param {ShellCommand['env']} [env] */
export const formatEnv = (env = {}) =>
  Object.entries(env)
    .map(([name, value]) => `${name}=${typeof value === 'string' ? value : `{secret: ${value.secret}}`}`)
    .join('\n')

/** @param {string} env */
const envLines = (env) => env.split('\n').filter((line) => line.trim())
/** @param {string} line */
const nameOf = (line) => line.split('=')[0].trim()

/** @param {CommandDraft} draft @returns {ShellCommand} */
function sourceOf({ command, shell, env, dir }) {
  const variables = envLines(env).map((line) => {
    const value = line.slice(line.indexOf('=') + 1)
    const secret = SECRET_REFERENCE.exec(value)?.[1].trim()
    return [nameOf(line), secret === undefined ? value : { secret }]
  })
  return {
    command,
    shell: SHELLS.find((name) => name === shell),
    env: Object.fromEntries(variables),
    dir: dir || undefined,
  }
}

/** @param {CommandDraft} draft */
export const scriptOf = (draft) => compileCommand(sourceOf(draft))

/**
 * Returns the form's fields for a stored job, if they give exactly its script again. Any other script is edited as a payload.
 * @param {string} kind @param {string} [script] @returns {CommandDraft | undefined}
 */
export function commandDraftOf(kind, script = '') {
  // A text area would turn a carriage return into a line feed, and an input would drop a line break.
  const source = kind === SHELL_KIND && !script.includes('\r') && recoverCommand(script)
  if (!source || source.dir?.includes('\n')) return undefined
  const draft = {
    command: source.command,
    shell: source.shell ?? '',
    env: formatEnv(source.env),
    dir: source.dir ?? '',
  }
  return scriptOf(draft) === script ? draft : undefined
}

/**
 * Describes what is wrong with the command, by the name of the form's field.
 * @param {CommandDraft} draft @param {string[]} secrets the names of the job's secret parameters @returns {Partial<CommandDraft>}
 */
export function commandErrors(draft, secrets) {
  const lines = envLines(draft.env)
  const names = lines.map(nameOf)
  const invalid = lines.find((line, at) => !line.includes('=') || names.indexOf(names[at]) < at)
  if (invalid) return { env: t(invalid.includes('=') ? 'env.repeated' : 'env.no.value', { name: nameOf(invalid) }) }
  const source = sourceOf(draft)
  const problem = draft.command && commandProblem(source)
  if (problem)
    return {
      [problem.field.split('.')[0]]: t(`command.invalid.${problem.reason}`, {
        name: problem.field.slice('env.'.length),
      }),
    }
  for (const value of Object.values(source.env ?? {}))
    if (typeof value !== 'string' && !secrets.includes(value.secret))
      return { env: t('env.no.secret', { name: value.secret }) }
  return {}
}
