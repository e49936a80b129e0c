// Records the processor time of each test file, as `test/support/processor-time.ts` has measured it.
// With `FILE_TIMES=PATH`, a run appends one line for each file: processor seconds, elapsed seconds and the name.
import { appendFileSync } from 'node:fs'

export default class FileTimes {
  onTestModuleEnd(module) {
    if (!process.env.FILE_TIMES) return
    const seconds = [module.meta().processorSeconds ?? 0, module.diagnostic().duration / 1000]
    appendFileSync(
      process.env.FILE_TIMES,
      `${seconds.map((each) => each.toFixed(2)).join(' ')} ${module.relativeModuleId}\n`,
    )
  }
}
