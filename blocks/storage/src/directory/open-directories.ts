import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'

type OpenDirectories = Set<{ readonly directory: string }>

const KEY = 'leastwise.open-directories'

/**
 * The directories of open blocks and logs. Node keeps the set, because each package has a copy of this module. A new
 * thread gets a copy of the set, so a worker in that thread knows what was open at its start.
 */
export function openDirectories(): OpenDirectories {
  const directories = (getEnvironmentData(KEY) as OpenDirectories | undefined) ?? new Set()
  setEnvironmentData(KEY, directories)
  return directories
}
