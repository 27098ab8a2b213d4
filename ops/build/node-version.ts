// Ends a program that runs on too old a Node, which npm only warns of. The program would otherwise
// fail at some later call of a missing built-in. bundle.ts puts this first into every program.

/** As `engines` in package.json. */
const MAJOR_MIN = 26
/** The exit code of a refused start, after which supervisors do not retry at once. */
const EX_CONFIG = 78

if (Number.parseInt(process.versions.node, 10) < MAJOR_MIN) {
  console.error(
    `Shardglass needs Node ${MAJOR_MIN} or newer, but ${process.execPath} is ${process.version}`,
  )
  process.exit(EX_CONFIG)
}
