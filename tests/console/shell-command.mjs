// Checks that the console compiles and recovers commands, and compiles requests, exactly as job files do. Both are tested with the same vectors.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { compileRequest } from '../../console/app/http-request.js'
import { commandProblem, compileCommand, recoverCommand } from '../../console/app/shell-command.js'

const vectors = JSON.parse(readFileSync(new URL('../../src/domain/shell_command/vectors.json', import.meta.url), 'utf8'))
const written = ({ command, shell, env = {}, dir, form = 'crontab' } = {}) => ({ command, shell, env, dir, form })

test('a command compiles to the script of a job file, and is recovered from it', () => {
  for (const vector of vectors.compiled) {
    assert.equal(commandProblem(vector), undefined, vector.name)
    assert.equal(compileCommand(vector), vector.script, vector.name)
  }
  for (const vector of [...vectors.compiled, ...vectors.crontab]) assert.deepEqual(written(recoverCommand(vector.script)), written(vector), vector.name)
})

test('a command that a job file cannot have is rejected for the same field', () => {
  for (const vector of vectors.rejected) assert.equal(commandProblem(vector)?.field, vector.field, vector.name)
})

test('any other script is shown as it is', () => {
  for (const vector of vectors.unrecognized) assert.equal(recoverCommand(vector.script), undefined, vector.name)
})

test('a request compiles to the payload of a job file', () => {
  const requests = JSON.parse(readFileSync(new URL('../../src/domain/http_request/vectors.json', import.meta.url), 'utf8'))
  for (const { name, request, payload } of requests) assert.equal(compileRequest({ ...request, json: JSON.stringify(request.json, null, 1) }), payload, name)
  assert.match(compileRequest({ url: 'http://a', json: '[ 123456789012345678901234567890, 1.10, {} ]' }), /"json":\[123456789012345678901234567890,1.10,{}\]}$/)
})
