// The process of one simulated machine. It blocks until the simulation gives it a step. It then runs until its event
// loop is empty, and answers with its packets and its next timer. So only one machine runs at a time.
import { readSync, writeSync } from 'node:fs'
import module from 'node:module'
import { setImmediate as turn } from 'node:timers/promises'
import { deserialize, serialize } from 'node:v8'

const CHANNEL = 3
/** A shorter timer belongs to work that is under way, and is never late. */
const SHORT_TIMER_MS = 200
// The disk's faults must not reach the channel to the simulation.
const write = writeSync
await import('./random.mjs')
const { disk } = await import('./disk.mjs')
const { fireDueTimers, nextTimer, setClocks } = await import('./clock.mjs')
const { receivePacket } = await import('./network.mjs')
const { failureOf, outbox, report, waitingForToken } = await import('./outbox.mjs')

/** The functions of the running program. */
let program = {
  start: async (kind, options) => {
    const [file, name] = kind.split('.')
    program = await (await import(`./${file}.mjs`))[name](options)
    // A process that is killed does not store its compiled code.
    module.flushCompileCache?.()
  },
}

async function call({ id, name, given }) {
  try {
    const path = name.split('.')
    const owner = path.slice(0, -1).reduce((object, key) => object[key], program)
    report('answer', { id, json: JSON.stringify((await owner[path.at(-1)](...given)) ?? null) })
  } catch (error) {
    report('answer', { id, failure: failureOf(error) })
  }
}

async function runStep({ times, inputs }) {
  setClocks(times)
  for (const input of inputs) {
    if (input.kind === 'packet') receivePacket(input.packet, input.from)
    else if (input.kind === 'disk') Object.assign(disk, input.state)
    else if (input.kind === 'token') waitingForToken.shift()?.(input.token)
    else void call(input)
    await turn()
  }
  await fireDueTimers()
}

function readExactly(length) {
  const bytes = Buffer.allocUnsafe(length)
  for (let at = 0; at < length;) {
    const count = readSync(CHANNEL, bytes, at, length - at, null)
    if (count === 0) process.exit(0)
    at += count
  }
  return bytes
}

process.on('beforeExit', () => {
  const [timerAt, shortTimerAt] = [nextTimer(), nextTimer(SHORT_TIMER_MS)].map((timer) => timer?.dueAt ?? Infinity)
  const body = serialize({ outputs: outbox.splice(0), timerAt, shortTimerAt })
  const message = Buffer.concat([Buffer.from(Uint32Array.of(body.length).buffer), body])
  for (let at = 0; at < message.length;) at += write(CHANNEL, message, at)
  setImmediate(runStep, deserialize(readExactly(readExactly(4).readUInt32LE())))
})
