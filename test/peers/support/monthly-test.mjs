// Replaces `node:test`. Each test runs once a month, on the objects that its file has created at the start.
const tests = []

export const test = (_, run) => tests.push(run)

process.once('beforeExit', async () => {
  for (let month = 1; month <= 12; month += 1) {
    process.env.FAKETIME = `+${31 * month}d`
    for (const run of tests) await run()
  }
  console.log(String(Date.now()))
})
