# Installs Meetpoint from the server that has sent this script, and logs this machine in. `meetpoint invite` prints the line that runs it.
#
#   & SCRIPT [URL] [INVITATION] [--cluster NAME] [--name NAME] [FLAGS]
#
# FLAGS are those of `meetpoint up`, such as --offer rdp=3389: with any, it is installed as a service, which needs an administrator. The
# program goes to $env:MEETPOINT_INSTALL_DIR, else to Program Files for an administrator and to AppData\Local\Programs for other users.
#
# This is for Windows PowerShell 5.1 and later. It never calls `exit`, which would close the user's window. The braces make PowerShell refuse
# a script that is cut off.
& {
    $ErrorActionPreference = 'Stop'

    $url = '@URL@'
    $programs = '@PROGRAMS@'
    # Windows on ARM runs this program too.
    $system = 'windows-x86_64'

    function Say($text) { Write-Host "meetpoint: $text" }

    # In the ISE and in remote sessions, PowerShell 5.1 makes an error of each line on standard error. Only the exit code counts here.
    function Invoke-Program($path, $arguments) {
        $ErrorActionPreference = 'Continue'
        # A program that can't be started still ends the script.
        try { & $path @arguments } catch { throw }
    }

    function Test-Writable($folder) {
        try {
            [void][IO.Directory]::CreateDirectory($folder)
            [IO.File]::Create((Join-Path $folder ([IO.Path]::GetRandomFileName())), 1, 'DeleteOnClose').Dispose()
            $true
        } catch {
            $false
        }
    }

    function Expand-Gzip($from, $to) {
        $packed = New-Object IO.Compression.GZipStream([IO.File]::OpenRead($from), [IO.Compression.CompressionMode]::Decompress)
        try {
            $plain = [IO.File]::Create($to)
            try { $packed.CopyTo($plain) } finally { $plain.Dispose() }
        } finally {
            $packed.Dispose()
        }
    }

    # A program that runs can be renamed, but not replaced. `meetpoint upgrade` removes such files too.
    function Move-Program($new, $program) {
        $names = 0..15 | ForEach-Object { "$program.$_.old" }
        Remove-Item -LiteralPath $names -ErrorAction Ignore
        $aside = if (Test-Path -LiteralPath $program) { @($names | Where-Object { -not (Test-Path -LiteralPath $_) })[0] }
        if ($aside) { [IO.File]::Move($program, $aside) }
        # A virus scanner holds a new program open for a moment.
        foreach ($attempt in 1..50) {
            try { return [IO.File]::Move($new, $program) } catch { Start-Sleep -Milliseconds 100 }
        }
        if ($aside) { [IO.File]::Move($aside, $program) }
        throw "$new is in use by another process; nothing was installed"
    }

    function Install-Program($file, $hash, $program) {
        $new = [IO.Path]::ChangeExtension($program, '.new.exe')
        $download = if ($file.EndsWith('.gz')) { "$new.gz" } else { $new }
        try {
            Say "downloading Meetpoint for $system"
            # The hash vouches for the file, so the certificate need not. A relative name avoids curl's trouble with other alphabets.
            Push-Location -LiteralPath ([IO.Path]::GetDirectoryName($program))
            try {
                $flags = -split '-gfsSk --retry 12 --connect-timeout 20 --speed-limit 1 --speed-time 60 -o'
                Invoke-Program curl.exe ($flags + [IO.Path]::GetFileName($download) + "$url/programs/$file")
            } finally {
                Pop-Location
            }
            if ($LASTEXITCODE -ne 0) { throw 'failed to download the binary; nothing was installed' }
            if ((Get-FileHash -LiteralPath $download -Algorithm SHA256).Hash -ne $hash) {
                throw 'checksum mismatch: the download is corrupt or the binary on the server has changed; run the install command again'
            }
            if ($download -ne $new) { Expand-Gzip $download $new }
            $version = try { Invoke-Program $new @('--version') } catch { $null }
            if (-not $version) { throw "failed to run $new; antivirus software or a security policy may have blocked it" }
            Move-Program $new $program
            Say "installed $version to $program"
        } finally {
            Remove-Item -LiteralPath $new, $download -ErrorAction Ignore
        }
    }

    function Add-ToPath($folder) {
        if (($env:PATH -split [IO.Path]::PathSeparator) -contains $folder) { return }
        $env:PATH += "$([IO.Path]::PathSeparator)$folder"
        try {
            # Unexpanded, so that entries such as %USERPROFILE%\bin stay as they are.
            $path = (Get-Item 'HKCU:\Environment').GetValue('Path', '', 'DoNotExpandEnvironmentNames')
            if (($path -split ';') -contains $folder) { return }
            Set-ItemProperty 'HKCU:\Environment' -Name Path -Type ExpandString -Value "$path;$folder".TrimStart(';')
            # This call tells running programs that the environment has changed.
            [Environment]::SetEnvironmentVariable('MEETPOINT_INSTALLING', [NullString]::Value, 'User')
        } catch {
            Say "failed to update your Path; add $folder to it so that new terminals can find meetpoint"
        }
    }

    $invitation = $null
    $loginFlags = @()
    $upFlags = @()
    # PowerShell has made an array of a word with commas.
    $words = New-Object Collections.Queue
    foreach ($word in $args) { $words.Enqueue($word -join ',') }
    if ($words.Count -gt 0 -and $words.Peek().StartsWith('https://')) { $url = $words.Dequeue() }
    if ($words.Count -gt 0 -and -not $words.Peek().StartsWith('-')) { $invitation = $words.Dequeue() }
    while ($words.Count -gt 0) {
        $word = $words.Dequeue()
        if ($word -match '^--(cluster|name)$' -and $words.Count -gt 0) { $word += '=' + $words.Dequeue() }
        if ($word -match '^--(cluster|name)=') { $loginFlags += $word } else { $upFlags += $word }
    }

    $line = $programs -split '\r?\n' | Where-Object { $_.StartsWith("$system ") }
    if (-not $line) { throw "the server has no binary for ${system}; ask its operator to provide one with --binaries" }
    $null, $file, $hash = $line -split ' '

    $folders = if ($env:MEETPOINT_INSTALL_DIR) { $env:MEETPOINT_INSTALL_DIR } else {
        # ProgramFiles is another folder in a PowerShell of 32 bits.
        (Join-Path $env:ProgramW6432 'Meetpoint'), (Join-Path $env:LOCALAPPDATA 'Programs\Meetpoint')
    }
    $folder = $folders | Where-Object { Test-Writable $_ } | Select-Object -First 1
    if (-not $folder) { throw "cannot write to $($folders -join ' or '); set `$env:MEETPOINT_INSTALL_DIR to another directory" }
    $program = Join-Path $folder 'meetpoint.exe'

    Install-Program $file $hash $program
    Add-ToPath $folder
    if ($invitation) {
        Invoke-Program $program (@('login', $url, $invitation) + $loginFlags)
        if ($LASTEXITCODE -ne 0) { throw 'Meetpoint was installed, but login failed' }
    }
    if ($upFlags.Count -gt 0) {
        Invoke-Program $program (@('up', '--install') + $loginFlags + $upFlags)
        if ($LASTEXITCODE -ne 0) { throw "failed to install the service; run ``meetpoint up --install $upFlags`` again" }
    } elseif ($invitation) {
        Say 'to allow Remote Desktop access from your other machines, run as administrator: meetpoint up --install --offer rdp=3389'
    }
} @args
