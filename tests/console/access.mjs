// Tests the Access page: an admin creates, lists and revokes API tokens.
import assert from 'node:assert/strict'
import { closed } from './cluster.mjs'
import { faultsOf, open, scenario, visit } from './browser.mjs'

let started
const cluster = () => (started ??= closed())

/** Somebody else who has logged in with this token, in a window of his own. */
async function enter({ url }, secret) {
  const reader = await open({ baseURL: url })
  await reader.page.goto('/jobs')
  await reader.login(secret)
  return reader
}

/** A test with an admin's window at the page. */
const admin = (name, body) =>
  visit(name, cluster, async (reader, closed) => {
    await reader.page.goto('/access')
    await reader.login(closed.token)
    await body(reader, closed)
  })

const rowOf = (page, name) => page.getByRole('table', { name: 'Access' }).getByRole('row').filter({ hasText: name })

async function isAccessible(page) {
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme })
    assert.deepEqual(await faultsOf(page), [], colorScheme)
  }
}

admin('a viewer gets a token that is shown once, and works until it is revoked', async ({ page, click, agree, sees }, asked) => {
  await page.getByRole('navigation', { name: 'Menu' }).getByRole('link', { name: 'Access' }).click()
  await click('New token')
  await page.waitForURL('**/access?new=1')
  await page.getByRole('textbox', { name: 'Name', exact: true }).fill('guest')
  await page.getByLabel('Role').selectOption({ label: 'viewer: read-only' })
  await page.getByLabel('Expires in').fill('90d')
  await isAccessible(page)
  await page.keyboard.press('Enter')
  const card = page.getByRole('region', { name: 'Token for guest' })
  await sees('will not be shown again', card)
  const secret = await card.locator('pre').innerText()
  assert.equal(await card.getByRole('button', { name: 'Copy' }).evaluate((button) => button === document.activeElement), true, 'Enter copies it')
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await page.keyboard.press('Enter')
  await card.locator('.copy.done').waitFor()
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), secret)
  await isAccessible(page)

  const guest = await enter(asked, secret)
  try {
    const why = 'This requires the admin role. guest has the viewer role.'
    const link = guest.page.getByRole('link', { name: 'Access' })
    assert.deepEqual([await link.getAttribute('aria-disabled'), await link.getAttribute('title')], ['true', why])
    await link.press('Enter')
    await guest.sees(why, guest.page.locator('main'))
    assert.equal(await guest.page.getByRole('alert').count(), 0)
    await guest.page.goto('/jobs')
    await guest.page.getByRole('heading', { name: 'Jobs', level: 1 }).waitFor()

    await page.reload()
    await rowOf(page, 'guest').getByText('in 90 days').waitFor()
    assert.equal(await page.getByText(secret).count(), 0)
    await click('Revoke guest')
    await sees('Revoke guest?', page.getByRole('dialog'))
    assert.equal(await page.getByRole('dialog').getByText('You are logged in').count(), 0)
    await agree('Revoke')
    await sees('guest was revoked.')
    await rowOf(page, 'guest').waitFor({ state: 'detached' })
    await guest.page.getByLabel('Token').waitFor()
  } finally {
    await guest.close()
  }
})

admin('a token can both submit and execute jobs', async ({ page, click, sees }) => {
  await click('New token')
  await page.getByRole('textbox', { name: 'Name', exact: true }).fill('worker')
  await page.getByLabel('Role').selectOption('SUBMITTER')
  await page.getByLabel('Can also execute jobs').check()
  await click('Create token')
  await sees('submitter, tasktracker', rowOf(page, 'worker'))
})

admin('who would revoke his own token is warned', async ({ page, click, sees }, { call }) => {
  await click('Revoke first')
  await sees('You are logged in with this token', page.getByRole('dialog'))
  await click('Cancel')
  await call('POST', '/v1/access/tokens', { name: 'first', role: 'ADMIN' })
  await page.getByRole('button', { name: 'Revoke first', exact: true }).nth(1).waitFor()
  await click('Revoke first')
  await sees('one of 2 tokens', page.getByRole('dialog'))
  await click('Cancel')
})

admin('a token is for what it names, and marked when it has expired', async ({ page, click, sees }, { call }) => {
  await call('POST', '/v1/access/tokens', { name: 'brief', role: 'OPERATOR', lifetime: '1s' })
  await rowOf(page, 'brief').getByText('Expired').waitFor()
  await click('New token')
  await page.getByRole('textbox', { name: 'Name', exact: true }).fill('shop')
  await page.getByLabel('Role').selectOption('SUBMITTER')
  await page.getByLabel('Node groups').fill('trade\nship')
  await page.getByLabel('Kinds').fill('order.ship\n')
  await page.getByLabel('Expires in').fill('soon')
  await click('Create token')
  await page.locator('.field.wrong', { hasText: 'Expires in' }).waitFor()
  await page.getByLabel('Expires in').fill('')
  await click('Create token')
  await sees('will not be shown again')
  const made = (await call('GET', '/v1/access/tokens')).tokens.find((token) => token.name === 'shop')
  assert.deepEqual([made.role, made.node_groups, made.kinds, made.created_by, made.expire_time], ['SUBMITTER', ['trade', 'ship'], ['order.ship'], 'first', undefined])
  const shown = await rowOf(page, 'shop').innerText()
  for (const text of ['submitter', 'trade, ship', 'order.ship', 'first']) assert.ok(shown.includes(text), `${text} in ${shown}`)
  await page.getByRole('searchbox', { name: 'Name' }).fill('SHO')
  await rowOf(page, 'brief').waitFor({ state: 'detached' })
  assert.match(page.url(), /name=SHO/)
})

admin('whose secret was lost on its way is told so', async ({ page, click, sees }) => {
  let lost = 0
  await page.route('**/v1/access/tokens', async (route) => {
    if (route.request().method() !== 'POST' || lost++) return route.continue()
    await route.fetch()
    await route.abort()
  })
  await click('New token')
  await page.getByRole('textbox', { name: 'Name', exact: true }).fill('unheard')
  await click('Create token')
  await sees('The token for unheard was created, but the response was lost')
  await rowOf(page, 'unheard').waitFor()
  assert.deepEqual([lost, await rowOf(page, 'unheard').count()], [2, 1], 'it is made once')
})

scenario('where nobody is asked who he is, the page tells how to turn it on, and makes tokens', async ({ page, click, sees }) => {
  await sees('Authentication is disabled.')
  await sees('auth.mode = "token"')
  await click('New token')
  await page.getByRole('textbox', { name: 'Name', exact: true }).fill('early')
  await click('Create token')
  await sees('will not be shown again')
  await click('Revoke early')
  await click('Revoke', page.getByRole('dialog'))
  await sees('early was revoked.')
}, { at: '/access' })
