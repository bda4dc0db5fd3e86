// Finds the addon and the WebAssembly module in Node.js, even if a bundler has moved this code.
//
// Bundlers must not process these files, because most of them fail on an addon. However, Next.js
// must notice them when it selects the files to deploy. Both depend on the exact form of this code,
// so run the tests in tests/e2e/pages/frameworks.rs after you change it.

import { existsSync } from "node:fs";
import Module, { type Require } from "node:module";
import path from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { MeetpointError } from "./errors.js";

/** The path of a CommonJS bundle, in which `import.meta.url` is missing or outdated. */
declare const __filename: string | undefined;

/** The paths of the package's binary files. The addon does not exist for all platforms. */
export interface Installation {
  addon: string;
  wasm: string;
}

/** Returns the `require` function of Node.js, in a way that bundlers do not rewrite. */
export function nodeRequire(): Require {
  const isCommonJs = typeof __filename === "string" && path.isAbsolute(__filename) && existsSync(__filename);
  return Reflect.get(Module, "createRequire")(isCommonJs ? __filename : import.meta.url);
}

export function findInstallation(): Installation {
  for (const installation of candidates()) {
    if (existsSync(installation.wasm) || existsSync(installation.addon)) return installation;
  }

  const message =
    "the binary files of the meetpoint package were not found; deploy node_modules/meetpoint next " +
    'to the bundle. In Next.js, add `serverExternalPackages: ["meetpoint"]` to the configuration';
  throw new MeetpointError("start", message);
}

function* candidates(): Generator<Installation> {
  const addon = `${process.platform}-${process.arch}.node`;

  if (import.meta.url) {
    const directory = path.dirname(fileURLToPath(import.meta.url));
    yield { addon: path.join(directory, "native", addon), wasm: path.join(directory, "meetpoint.wasm") };
  }

  for (const modules of nodeRequire().resolve.paths("meetpoint")) {
    yield { addon: `${modules}/meetpoint/native/${addon}`, wasm: `${modules}/meetpoint/meetpoint.wasm` };
  }
}
