// Tests calendars: the list, the month view, the actions on them, and the calendar fields and preview of the job form.
import assert from 'node:assert/strict'
import { faultsOf, scenario, submit } from './browser.mjs'

/** In 2099, so that no job fires during a test. 1 October is a Thursday, and 10 October a Saturday. */
const DAYS = [{ date: '2099-10-01', name: '<b>National Day</b>' }, { date: '2099-10-10', working: true }]

const pathOf = (name) => `/v1/calendars/${encodeURIComponent(name)}`
const dayOf = (page, date) => page.locator('.month > li', { has: page.locator(`time[datetime="${date}"]`) })

scenario('a month shows holidays, make-up days and runs, which follow a changed day', async ({ page, click, agree, sees }, call) => {
  const name = '<i>cn</i> 5%?'
  await call('POST', pathOf(name), { days: DAYS, covered_until: '2100-06-30' })
  const { task, id } = await submit(call, 'report', { cron: { expression: '0 30 9 * * ? 2099', time_zone: 'Asia/Shanghai', calendar: name } })
  const early = await submit(call, 'wake-up', { cron: { expression: '0 0 6 10 10 ? 2099', time_zone: 'Asia/Shanghai', calendar: name } })
  await page.goto('/calendars')
  await sees('2100-06-30', page.getByRole('row', { name }))
  await click(name)
  await page.getByLabel('Go to month').fill('2099-09')
  await sees('September 2099')
  await click('Next month')
  await sees('<b>National Day</b>', dayOf(page, '2099-10-01'))
  await sees('Make-up day', dayOf(page, '2099-10-10'))
  const runsOn = (date) => dayOf(page, date).getByRole('link').allInnerTexts()
  assert.deepEqual(await Promise.all(['01', '02', '03', '10'].map((day) => runsOn(`2099-10-${day}`))), [[], [`09:30 ${task}`], [], [`06:00 ${early.task}`, `09:30 ${task}`]])
  const [first, thursday] = await Promise.all([dayOf(page, '2099-10-01'), page.locator('.weekdays').getByText('Thu')].map((cell) => cell.boundingBox()))
  assert.equal(Math.round(first.x), Math.round(thursday.x))
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme })
    assert.deepEqual(await faultsOf(page), [], colorScheme)
  }

  await click('Change 2099-10-02')
  await page.getByLabel('Name', { exact: true }).fill('Typhoon')
  await agree('Save')
  await sees('Typhoon', dayOf(page, '2099-10-02'))
  assert.deepEqual(await runsOn('2099-10-02'), [])
  await click('Change 2099-10-01')
  await page.getByLabel('Type of day').selectOption('regular')
  await agree('Save')
  await sees(task, dayOf(page, '2099-10-01'))
  const { calendar } = await call('GET', pathOf(name))
  assert.deepEqual([calendar.days.map(({ date }) => date), calendar.covered_until], [['2099-10-02', '2099-10-10'], '2100-06-30'])
  for (const job of [id, early.id]) await call('POST', `/v1/jobs/${job}/cancel`, {})
})

scenario('a calendar without a weekend is created, keeps that rule, and is deleted', async ({ page, click, agree, sees }, call) => {
  await click('New calendar')
  await page.getByLabel('Name', { exact: true }).fill('plant')
  await page.getByLabel('Covered until').fill('2020-12-31')
  for (const day of ['Sat', 'Sun']) await page.getByLabel(`No work on ${day}`).uncheck()
  await agree('Save')
  await sees('Has run out')
  await sees('known only until 2020-12-31')
  await click(page.locator('.month button'))
  await agree('Save')
  await sees('Holiday', page.locator('ol.month'))
  assert.deepEqual((await call('GET', pathOf('plant'))).calendar.weekend ?? [], [])
  await click('Delete calendar')
  await agree('Delete calendar')
  await page.waitForURL('/calendars')
  await assert.rejects(call('GET', pathOf('plant')), /404/)
}, { at: '/calendars' })

scenario('the form previews exclusions and warnings, and an edit keeps the window and the spread', async ({ page, click, sees }, call) => {
  await call('POST', pathOf('payroll'), { days: DAYS })
  const cron = { expression: '0 0 9 ? * MON-FRI' }
  const { id } = await submit(call, 'pay', { cron, start_time: '2099-09-30T00:00:00.250Z', end_time: '2099-12-01T00:00:00Z', spread: '90s' })
  const specOf = async () => (await call('GET', `/v1/jobs/${id}`)).job.spec
  const before = await specOf()
  await page.goto(`/jobs/new?edit=${id}`)
  await page.getByLabel('Calendar', { exact: true }).fill('payroll')
  const preview = page.locator('#occurrences')
  await sees('hide make-up working days such as 2099-10-10', preview)
  await click(preview.locator('summary'))
  await sees('2099-10-01 holiday: <b>National Day</b> left out', preview)
  await page.getByLabel('Shift', { exact: true }).fill('1')
  await sees('moved to 2099-10-02', preview)
  await page.getByLabel('Language').selectOption('zh-CN')
  for (const text of ['节假日：<b>National Day</b>', '调整到 2099-10-02']) await sees(text, preview)
  await page.getByLabel('工作日偏移').fill('')
  await sees('会漏掉 2099-10-10', preview)
  await page.getByLabel('工作日偏移').fill('-1')
  await click('保存')
  await sees('当天或之前的第 1 个工作日')
  assert.deepEqual(await specOf(), { ...before, cron: { ...before.cron, calendar: 'payroll', shift: -1 } })
  await call('POST', `/v1/jobs/${id}/cancel`, {})
})
