// Captures what a command that runs in this process prints.

/** Runs `work`, and returns its exit code or its error, with standard output and standard error. */
export async function printed(work: () => Promise<number>) {
  const said = { code: null, error: null, out: '', err: '' }
  const streams = { out: process.stdout, err: process.stderr }
  const writes = Object.entries(streams).map(([name, stream]) => {
    const { write } = stream
    stream.write = text => {
      said[name] += String(text)
      return true
    }
    return { stream, write }
  })
  try {
    said.code = await work()
  } catch (error) {
    said.error = error
  } finally {
    for (const { stream, write } of writes) stream.write = write
  }
  return said
}
