// hand-over.mjs
import fs from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { placeSecrets } from 'leastwise/secrets/node'

function readFiles({ directory }) {
  const read = (name) => [name, fs.readFileSync(`${directory}/${name}`)]
  return new Map(fs.readdirSync(directory).map(read))
}

/** Keeps a copy of the task's files at `link`, until the task ends. */
export async function handOver(task, { link, reload, ...placement }) {
  let isReloadDue = true
  let change = Promise.withResolvers()
  task.onChange(() => {
    isReloadDue = true
    change.resolve()
  })
  await using copy = await placeSecrets(readFiles(task), placement)
  fs.rmSync(link, { force: true })
  fs.symlinkSync(copy.directory, link)

  while (!task.signal.aborted) {
    const mustReload = isReloadDue
    isReloadDue = false
    change = Promise.withResolvers()
    try {
      await copy.update(readFiles(task)) // An unchanged copy is not written.
      if (mustReload) await reload()
    } catch (error) {
      isReloadDue ||= mustReload
      console.error(`${task.taskId}: ${error.message}`)
    }
    // `onChange` never hears of evictions, so look again each second.
    await Promise.race([change.promise, sleep(1000)])
  }
  // A later task may have taken the link.
  const isOwn = fs.existsSync(link) && fs.readlinkSync(link) === copy.directory
  if (isOwn) fs.rmSync(link)
}
