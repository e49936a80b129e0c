import { statFields } from '@leastwise/secrets/linux/proc-text.ts'

/** Returns the process group from `/proc/PID/stat`, and whether the process has a controlling terminal. */
export function parseProcessGroup(text: string): { readonly groupId: number; readonly hasTerminal: boolean } {
  const [, , group, , terminal = '0'] = text === '' ? [] : statFields(text)
  return { groupId: Number(group), hasTerminal: terminal !== '0' }
}
