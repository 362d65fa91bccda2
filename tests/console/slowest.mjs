// A reporter for node:test that lists the slowest tests.
const COUNT = 5

export default async function* slowest(events) {
  const tests = []
  for await (const { type, data } of events) {
    if (type === 'test:pass' || type === 'test:fail') tests.push({ name: data.name, seconds: data.details.duration_ms / 1000 })
  }
  tests.sort((a, b) => b.seconds - a.seconds)
  const lines = tests.slice(0, COUNT).map(({ name, seconds }) => `${seconds.toFixed(1).padStart(7)} s  ${name}\n`)
  yield `Slowest tests:\n${lines.join('')}`
}
