// A client component, which Next.js also renders on the server.

"use client";

import { useEffect, useState } from "react";

import { echo } from "./echo";

/** In strict mode, both runs of the effect use this name. */
const NAME = `page-${Date.now()}`;

export default function Page() {
  const [result, setResult] = useState("");

  useEffect(() => {
    const unmounted = new AbortController();
    echo(NAME, unmounted.signal).then(setResult, (error) => {
      if (!unmounted.signal.aborted) setResult(String(error));
    });
    return () => unmounted.abort();
  }, []);

  return <output>{result}</output>;
}
