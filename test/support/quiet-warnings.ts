// Many tests cause warnings of the product on purpose. These are printed only if their test fails. Other warnings, such
// as those of a leak or of a deprecated call, are always printed. Vitest runs this file anew before each test file.
import { afterEach, beforeEach } from 'vitest'

const isExpected = ({ name, code }: NodeJS.ErrnoException): boolean =>
  code === undefined ? ['Warning', 'ExperimentalWarning'].includes(name) : code.startsWith('LEASTWISE_')

function holdWarnings(): Error[] {
  const warnings: Error[] = []
  const printers = process.listeners('warning')
  process.removeAllListeners('warning').on('warning', (warning) => {
    if (isExpected(warning)) warnings.push(warning)
    else for (const print of printers) print(warning)
  })
  return warnings
}

const held = ((globalThis as { heldWarnings?: Error[] }).heldWarnings ??= holdWarnings())

beforeEach(({ onTestFailed }) => {
  held.length = 0
  onTestFailed(() => {
    for (const warning of held) console.warn(String(warning))
  })
})

// A test that means to cause this warning collects it with `collectWarnings`.
afterEach(() => {
  const unwanted = held.find(({ code }: NodeJS.ErrnoException) => code === 'LEASTWISE_NOT_PERSISTENT')
  if (unwanted !== undefined) throw unwanted
})
