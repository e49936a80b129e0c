// PM2 and systemd may stop a worker with a signal for each of its processes, in any order.

// Limit: time between a supervisor's signals for a program and for its worker.
// Beyond it: the task has failed by itself.
export const SUPERVISOR_LAG_MS = 500

/** A shell, and many programs, turn the two signals into the two exit codes. */
const STOPS: readonly unknown[] = ['SIGINT', 'SIGTERM', 130, 143]

/** Whether a supervisor stops programs with this signal, or causes this exit code. */
export const isSupervisorStop = (signalOrCode: number | string | null): boolean => STOPS.includes(signalOrCode)
