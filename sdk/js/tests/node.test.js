// Tests a test build of the package in Node.js. Every process must also exit by itself.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import process from "node:process";
import { describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { directory } from "./package.js";

const SCENARIOS = fileURLToPath(new URL("scenarios.js", import.meta.url));
const WITH_OWN_SERVER = fileURLToPath(new URL("../../bindings/tests/with-own-server", import.meta.url));
/** This only detects a hang, and must be long enough for a heavily loaded machine. */
const TIMEOUT_MS = 600_000;

function scenario(backend, parameters, environment, wrapper = []) {
  const env = { ...process.env, MEETPOINT_BACKEND: backend, ...environment };
  const [program, ...command] = [...wrapper, process.execPath, "--expose-gc", SCENARIOS, ...parameters];

  return promisify(execFile)(program, command, { env, timeout: TIMEOUT_MS }).catch((error) =>
    assert.fail(`exit status ${error.code ?? error.signal}\n${error.stdout}${error.stderr}`),
  );
}

describe("the package", { concurrency: 3 }, () => {
  for (const backend of ["wasm", "native"]) {
    test(`${backend}: the conformance suite passes without leaks`, () => scenario(backend, ["conformance"]));
    test(`${backend}: channels pass it too`, () => scenario(backend, ["channels"]));
    test(`${backend}: a panic in a call rejects all promises`, () => scenario(backend, ["panic", "panic"]));
    test(`${backend}: a panic in a task does too`, () => scenario(backend, ["panic", "panic_in_task"]));

    test(`${backend}: a removal makes loops throw, and the state follows an upgrade`, async () => {
      const { stdout } = await scenario(backend, ["operator"], {}, [WITH_OWN_SERVER, process.env.CLI]);
      process.stdout.write(stdout);
    });
  }

  test("abandoned objects are garbage collected", () => scenario("native", ["abandoned"]));
  test("a channel keeps its room open until a removal", () => scenario("native", ["removal"]));
  test("a node leaves however its worker stops", () => scenario("native", ["workers"]));
  test("rootCertificates selects the trusted authorities", () => scenario("native", ["roots"]));
  test("importing loads nothing", () => scenario("", ["rendering"]));
  test("loading can be retried, and ignores the MIME type", () => scenario("wasm", ["download"]));

  test("an idle node keeps the process alive, and uses the addon", async () => {
    assert.deepEqual({ ...(await scenario("", ["idle"])) }, { stdout: "native\n", stderr: "" });
  });

  test("WebAssembly is used if there is no addon", async (context) => {
    const copy = mkdtempSync(`${tmpdir()}/meetpoint-`);
    context.after(() => rmSync(copy, { recursive: true }));
    cpSync(directory, copy, { recursive: true, filter: (file) => !file.endsWith(".node") });

    const { stdout, stderr } = await scenario("", ["idle"], { MEETPOINT_NPM_PACKAGE: copy });
    assert.equal(stdout, "wasm\n");
    assert.match(stderr, /relays all connections/);
  });

  test("the version is that of the workspace", () => {
    const manifest = readFileSync(new URL("../../../Cargo.toml", import.meta.url), "utf8");
    const { version } = JSON.parse(readFileSync(`${directory}/package.json`, "utf8"));
    assert.equal(version, manifest.match(/^version = "(.*)"/m)[1]);
  });
});
