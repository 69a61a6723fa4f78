//! The library leaves the functions of the C library alone. One of its own with the same name would replace that
//! function for the whole program.

use std::fs;
use std::path::Path;

/// A static program contains its C library, so this test needs a shared one.
#[cfg(all(target_env = "gnu", not(target_feature = "crt-static")))]
#[test]
fn program_with_an_agent_defines_no_function_of_the_c_library() {
    use std::collections::BTreeSet;

    let functions = |option: &str, file: &Path| -> BTreeSet<String> {
        let output = std::process::Command::new("nm").arg(option).arg(file).output();
        let text = String::from_utf8(output.expect("nm, which comes with ld").stdout).unwrap();
        // A line has address, kind and name. `@@` comes before the version that new programs get.
        let name = |line: &str| match line.split([' ', '@']).collect::<Vec<_>>()[..] {
            [_, "T" | "W" | "i", name] | [_, "T" | "W" | "i", name, "", _] => Some(name.into()),
            _ => None,
        };
        text.lines().filter_map(name).collect()
    };
    let maps = fs::read_to_string("/proc/self/maps").unwrap();
    let library = maps.split_whitespace().find(|word| word.contains("/libc.so")).expect(&maps);
    let of_library = functions("--dynamic", Path::new(library));
    let own = functions("--extern-only", &std::env::current_exe().unwrap());
    assert!(of_library.contains("mmap") && own.contains("main"));
    assert_eq!(own.intersection(&of_library).collect::<Vec<_>>(), [""; 0]);
}

/// This also covers code that is compiled only for other targets.
#[test]
fn only_the_programs_export_symbols() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut paths, mut exporting) = (vec![root.clone()], Vec::new());
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|it| it == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            let ways = ["no_mangle", "export_name", "global_asm", "global_allocator"];
            if ways.iter().any(|way| text.contains(way)) {
                exporting.push(path);
            }
        }
    }
    exporting.sort();
    assert_eq!(exporting, [root.join("bin/midge-mini.rs"), root.join("main.rs")]);
}
