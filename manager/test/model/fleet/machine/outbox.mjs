/** The packets, answers and reports that the machine passes to the simulation at the end of its step. */
export const outbox = []

export const report = (kind, facts) => void outbox.push({ kind, ...facts })

/** `fetch` has the code in its cause. */
export const failureOf = ({ code, cause, name, message }) => ({
  code: [code, cause?.code, name].find((each) => typeof each === 'string'),
  message,
})

/** The calls of {@link askForToken} that wait. */
export const waitingForToken = []

/** Waits until the operator has a join token. */
export const askForToken = () =>
  new Promise((resolve) => {
    waitingForToken.push(resolve)
    report('asks-for-token')
  })
