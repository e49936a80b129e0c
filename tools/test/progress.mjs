// Shows the progress of a test run, and ends it if a quick file hangs where the timeouts of Vitest cannot fire: in an
// import, in a loop, or in a synchronous call.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'

/** This clock stands still while Vitest compiles files for its workers, which takes long on a slow machine. */
const idleMs = () => performance.eventLoopUtilization().idle

export default class Progress {
  /** The time of the last report of each running file. */
  #running = new Map()
  /** The time of the last message of each worker. It also sends one for each module that it imports. */
  #workers = new Map()
  #onProcess = ({ process: worker }) =>
    worker.on('message', () => this.#workers.set(worker, idleMs())).once('close', () => this.#workers.delete(worker))
  #timers = []
  #files = 0
  #tests = 0

  constructor({ intervalMs = 5000 } = {}) {
    this.intervalMs = intervalMs
  }

  onTestRunStart({ length }) {
    this.#files = this.#tests = 0
    subscribe('child_process', this.#onProcess)
    let printed = ''
    const print = () => {
      const line = `progress: ${this.#files} of ${length} files, ${this.#tests} tests`
      if (line !== printed) console.log(line)
      printed = line
    }
    this.#timers = [setInterval(print, this.intervalMs), setInterval(() => this.#endIfHung(), this.intervalMs / 5)]
  }

  onTestModuleQueued(module) {
    this.#running.set(module.id, { module, since: idleMs() })
  }

  onTestModuleStart = (module) => this.#touch(module)
  onHookStart = ({ entity }) => this.#touch(entity.module ?? entity)
  onHookEnd = this.onHookStart

  onTestCaseResult({ module }) {
    this.#tests += 1
    this.#touch(module)
  }

  onTestModuleEnd({ id }) {
    this.#files += 1
    this.#running.delete(id)
  }

  onTestRunEnd() {
    for (const timer of this.#timers) clearInterval(timer)
    unsubscribe('child_process', this.#onProcess)
    this.#running.clear()
  }

  #touch(module) {
    if (this.#running.has(module.id)) this.onTestModuleQueued(module)
  }

  #endIfHung() {
    for (const { module, since } of this.#running.values()) {
      const { name, testTimeout } = module.project.config
      const silentMs = idleMs() - Math.max(since, Math.min(...this.#workers.values()))
      // The timeout of Vitest comes first, because it names the test. A debugger switches both off.
      if (!name.startsWith('quick') || testTimeout === 0 || silentMs < testTimeout + this.intervalMs) continue
      console.error(`\n FAIL  ${module.relativeModuleId} hangs: it has reported nothing for ${testTimeout / 1000} s`)
      for (const worker of this.#workers.keys()) worker.kill('SIGKILL')
      process.exit(1)
    }
  }
}
