// Tests the job form's first screen, and that it gives the same job as a job file.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { faultsOf, SHOTS, submit, visit } from './browser.mjs'
import { devCluster, scratchFile } from './cluster.mjs'

let started
const cluster = () => (started ??= devCluster('job-form'))
const input = (page, name) => page.locator(`[name=${name}]`)
const specOf = async (call, id) => (await call('GET', `/v1/jobs/${id}`)).job.spec

async function submitted({ page, click }, button = 'Submit') {
  await click(button)
  await page.waitForURL(/\/jobs\/\d+\.\d+$/)
  return page.url().split('/').at(-1)
}

for (const locale of ['en', 'zh-CN'])
  visit(`the form fits on a laptop with a schedule's next times, and on the width of a phone, in ${locale}`, cluster, async ({ page, click }) => {
    await page.goto('/jobs/new')
    await input(page, 'command').fill('pg_dump shop > /backup/shop.sql')
    await click('Cron')
    await page.locator('.occurrences li').nth(4).waitFor()
    await page.screenshot({ path: join(SHOTS, `form ${locale}.png`) })
    for (const part of ['.more-settings', 'main [type=submit]']) {
      const { y, height } = await page.locator(part).boundingBox()
      assert.ok(y + height <= 720, `${part} ends at ${y + height}`)
    }
    assert.equal(await input(page, 'retries').isVisible(), false)
    await page.setViewportSize({ width: 375, height: 740 })
    await page.locator('.more-settings > summary').click()
    await page.screenshot({ path: join(SHOTS, `form phone ${locale}.png`), fullPage: true })
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 375)
    assert.deepEqual(await faultsOf(page), [])
  }, { locale, viewport: { width: 1280, height: 720 } })

visit('the form gives the same job as a job file, and pages show its command as it was written', cluster, async (reader, { call, url }) => {
  const { page, click, choose, sees } = reader
  const command = `echo "it's $PLACE in $PWD"\nfalse\necho unreachable`
  const fields = { retries: '2', backoff: '1s..1h', dir: '/usr' }
  const job = { name: 'from-file', cron: '30 2 29 2 *', tz: 'Europe/Berlin', timeout: '5m', allow_overlap: true, shell: 'bash', command, env: { PLACE: { text: 'late $HOME' } }, ...fields, retries: 2 }
  const file = scratchFile('short.json', JSON.stringify(job))
  const { job_id } = JSON.parse(execFileSync(process.env.RAFTSMAN, ['job', 'submit', '-f', file, '-o', 'json', '--addr', new URL(url).host]))

  await page.goto('/jobs/new')
  await click('Cron')
  await page.getByText('More settings').click()
  const typed = { command, task_id: 'from-form', expression: job.cron, time_zone: job.tz, run_timeout: '5m', env: 'PLACE=late $HOME', ...fields }
  for (const [name, value] of Object.entries(typed)) await input(page, name).fill(value)
  assert.equal(await input(page, 'shell').inputValue(), '')
  await input(page, 'shell').selectOption('bash')
  await page.getByLabel('Allow overlap').check()
  const id = await submitted(reader)
  // How a taken task ID is handled belongs to the request, not to the job.
  const work = async (id) => ({ ...(await specOf(call, id)), task_id: '', on_conflict: '' })
  assert.deepEqual(await work(id), await work(job_id))

  const shown = page.getByRole('region', { name: 'Command' }).locator('pre:visible')
  await shown.first().waitFor()
  assert.deepEqual(await shown.allTextContents(), [command, typed.env, '/usr', 'bash'])
  await sees(/Feb 29, \d+, 01:30:00 \(Feb 29, \d+, 02:30:00 Europe\/Berlin\)/)
  await page.screenshot({ path: join(SHOTS, 'command.png') })
  await click('Run now')
  await sees("it's late $HOME in /usr", page.getByRole('log'))
  assert.equal(await page.getByRole('log').getByText('unreachable').count(), 0)
  await choose('Edit')
  for (const name of ['command', 'env', 'dir', 'backoff']) assert.equal(await input(page, name).inputValue(), typed[name])
}, { timezoneId: 'UTC' })

visit('an invalid setting is not submitted, and opens the folded settings', cluster, async (reader, { call }) => {
  const { page, click, sees } = reader
  const more = page.getByText('More settings')
  await page.goto('/jobs/new')
  await input(page, 'command').fill('test "$KEY" = hidden && echo the key has arrived')
  await more.click()
  for (const [env, error] of [['KEY', 'has no ='], ['A=1\nA=2', 'set twice'], ['export A=1', 'export A: is not a variable name'], ['KEY={secret: api-key}', 'no secret parameter api-key']]) {
    await input(page, 'env').fill(env)
    await more.click()
    await click('Submit')
    await sees(error, page.locator('.field.wrong'))
  }
  await click('Add secret')
  await page.getByLabel('Name of secret 1').fill('api-key')
  await page.getByLabel('Value of secret 1').fill('hidden')
  await input(page, 'run_timeout').fill('0s')
  await more.click()
  await click('Submit')
  await sees('Run timeout', page.locator('.field.wrong'))
  await input(page, 'run_timeout').fill('')
  await submitted(reader)
  await sees('the key has arrived', page.getByRole('log'))
  assert.equal((await call('GET', '/v1/jobs?task_id_prefix=sh-')).jobs.length, 1)
})

visit('an edit gives a command no shell unless the user chooses one', cluster, async (reader, { call }) => {
  const { page } = reader
  const { id } = await submit(call, 'plain', { on_demand: true, payload: 'echo a' })
  for (const [shell, expected] of [[undefined, /^false; echo b$/], ['sh', /sh -e -c -- 'false; echo b' sh\n$/]]) {
    await page.goto(`/jobs/new?edit=${id}`)
    await input(page, 'command').fill('false; echo b')
    if (shell && !(await input(page, 'shell').isVisible())) await page.getByText('More settings').click()
    if (shell) await input(page, 'shell').selectOption(shell)
    await submitted(reader, 'Save')
    assert.match((await specOf(call, id)).payload, expected)
  }
})

visit('a script that was not written as a command is edited as it is', cluster, async (reader, { call }) => {
  const { id } = await submit(call, 'script', { on_demand: true, payload: 'false\necho continues' })
  await reader.page.goto(`/jobs/new?edit=${id}`)
  await input(reader.page, 'payload').fill('false\necho still continues')
  await submitted(reader, 'Save')
  assert.equal((await specOf(call, id)).payload, 'false\necho still continues')
})

for (const [locale, choice] of [['en', 'A URL'], ['zh-CN', '调用 URL']])
  visit(`the form for a URL fits on a laptop, and on the width of a phone, in ${locale}`, cluster, async ({ page, click }) => {
    await page.goto('/jobs/new')
    await click(choice)
    await input(page, 'url').fill('https://billing.example/run')
    await input(page, 'method').selectOption('POST')
    await click('Cron')
    await page.locator('.occurrences li').nth(4).waitFor()
    await page.screenshot({ path: join(SHOTS, `form url ${locale}.png`) })
    const { y, height } = await page.locator('.more-settings').boundingBox()
    assert.ok(y + height <= 720, `the form ends at ${y + height}`)
    await page.locator('.more-settings > summary').click()
    await page.screenshot({ path: join(SHOTS, `form url settings ${locale}.png`), fullPage: true })
    await page.setViewportSize({ width: 375, height: 740 })
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 375)
    assert.deepEqual(await faultsOf(page), [])
  }, { locale, viewport: { width: 1280, height: 720 } })

visit('a URL job shows its default timeout, and the command for the worker that it waits for', cluster, async ({ page, click, sees }, { url }) => {
  await page.goto('/jobs/new')
  await click('A URL')
  await sees('Headers, credentials')
  await page.getByText('More settings').click()
  assert.equal(await input(page, 'run_timeout').getAttribute('placeholder'), '30s')
  const address = new URL(url).host
  const submit = ['job', 'submit', '--http', `http://${address}/livez`, '-g', 'no-url-worker', '-o', 'json', '--addr', address]
  await page.goto(`/jobs/${JSON.parse(execFileSync(process.env.RAFTSMAN, submit)).job_id}`)
  await sees(`--allow-url http://${address}/`)
})

visit('the form gives the same request as a job file, and pages show it without its query', cluster, async (reader, { call, url }) => {
  const { page, click, choose, sees } = reader
  const address = new URL(url).host
  const http = { url: `http://${address}/livez?key=hidden`, json: { b: 1, a: ['x'] }, headers: { 'X-Order': '7' }, success: ['2xx', 405] }
  Object.assign(http, { retry_statuses: [404], expect_body: 'ok', log_response: true })
  const file = scratchFile('request.json', JSON.stringify({ name: 'request-from-file', http, retries: 1 }))
  const { job_id } = JSON.parse(execFileSync(process.env.RAFTSMAN, ['job', 'submit', '-f', file, '-o', 'json', '--addr', address]))

  await page.goto('/jobs/new')
  await click('A URL')
  await input(page, 'method').selectOption('POST')
  await page.getByText('More settings').click()
  await input(page, 'headers').fill('X-Key: {secret: key}')
  await sees('no secret parameter key')
  await input(page, 'headers').fill('')
  await input(page, 'url').fill('ftp://files.example')
  await click('Submit')
  await sees('does not start with https://', page.locator('.field.wrong', { has: input(page, 'url') }))
  const typed = { url: http.url, body: JSON.stringify(http.json), headers: 'X-Order: 7', success: '405, 2xx', retry_statuses: '404', expect_body: 'ok', retries: '1' }
  await input(page, 'log_response').check()
  for (const [name, value] of Object.entries(typed)) await input(page, name).fill(value)
  const id = await submitted(reader)
  const work = async (id) => ({ ...(await specOf(call, id)), task_id: '', on_conflict: '' })
  assert.deepEqual(await work(id), await work(job_id))

  const shown = page.getByRole('region', { name: 'Request' }).locator('pre:visible')
  await shown.waitFor()
  assert.equal(await shown.textContent(), `POST http://${address}/livez`)
  await page.screenshot({ path: join(SHOTS, 'request.png') })
  await choose('Clone')
  for (const [name, value] of [['url', http.url], ['headers', 'x-order: 7'], ['success', '2xx, 405']]) assert.equal(await input(page, name).inputValue(), value)
})

visit('a request keeps the digits of its body through the form and an edit', cluster, async (reader, { url }) => {
  const { page, click } = reader
  await page.goto('/jobs/new')
  await click('A URL')
  await click('On demand')
  await input(page, 'url').fill(`${url}/a`)
  await input(page, 'method').selectOption('POST')
  await input(page, 'body').fill('{"id": 9007199254740993, "price": 1.10, "note": "$& \\"x\\""}')
  const id = await submitted(reader)
  await page.goto(`/jobs/new?edit=${id}`)
  await input(page, 'url').fill(`${url}/b`)
  await submitted(reader, 'Save')
  const text = await (await fetch(`${url}/v1/jobs/${id}`)).text()
  assert.ok(text.includes('/b","json":{"id":9007199254740993,"note":"$& \\"x\\"","price":1.10}'), text)
})
