//! Inserts calls that charge steps into a compiled script, for the instructions whose time depends on their operands.
//!
//! The hook counts instructions, but `..` and `<` may each work through megabytes, and `...` copies thousands of
//! values. Each such instruction gets a call of a *meter*, a function in `prelude.lua` that charges for the operands'
//! size. The call uses registers above the function's own.
//!
//! The input is always what Lua 5.1's compiler has just dumped (`ldump.c`), never bytes from outside. Lua verifies
//! the output when it loads it.

// Opcodes, from `lopcodes.h`.
const MOVE: u32 = 0;
const LOADK: u32 = 1;
const GETUPVAL: u32 = 4;
const GETGLOBAL: u32 = 5;
const GETTABLE: u32 = 6;
const SELF: u32 = 11;
const CONCAT: u32 = 21;
const JMP: u32 = 22;
const LT: u32 = 24;
const LE: u32 = 25;
const CALL: u32 = 28;
const TAILCALL: u32 = 29;
const FORLOOP: u32 = 31;
const FORPREP: u32 = 32;
const SETLIST: u32 = 34;
const CLOSURE: u32 = 36;
const VARARG: u32 = 37;

const HEADER_BYTES: usize = 12;
const REGISTERS_MAX: u8 = 250;
/// The extra registers for calling a meter: one for the function and two for its operands.
const METER_REGISTERS: u8 = 3;
/// Operands from this value on are indexes of constants, not of registers.
const FIRST_CONSTANT: u32 = 256;
const WIDE_OPERAND_MAX: u32 = (1 << 18) - 1;
/// A jump's operand is its distance plus this.
const JUMP_BIAS: usize = (WIDE_OPERAND_MAX / 2) as usize;
const STRING_TAG: u8 = 4;
/// A comparison with a string constant of at most this many bytes is cheap, so it is not charged to the script's work
/// limit.
const SHORT_BYTES: usize = 64;

/// The Lua functions (meters) that charge a script for an expensive instruction, in the order in which their names are
/// added to each function's constants.
#[derive(Clone, Copy)]
enum Meter {
    Joined,
    Compared,
    Passed,
}

const METER_NAMES: [&str; 3] = ["(joined)", "(compared)", "(passed)"];

/// Returns the compiled chunk with calls inserted that charge for its expensive instructions. `None` if those calls
/// would take a function past Lua's limits on registers or jumps.
pub(crate) fn metered(chunk: &[u8]) -> Option<Vec<u8>> {
    let mut copy = Copier { rest: chunk, out: Vec::with_capacity(chunk.len() * 2) };
    copy.bytes(HEADER_BYTES)?;
    copy.function(true)?;
    Some(copy.out)
}

/// Reads a bytecode dump and writes the metered one. Methods named after a part of the dump copy it, and those named
/// `take...` only read.
struct Copier<'a> {
    rest: &'a [u8],
    out: Vec<u8>,
}

impl<'a> Copier<'a> {
    /// Copies a function and its nested functions. The recursion is bounded, since the parser limits nesting to 200.
    fn function(&mut self, is_main: bool) -> Option<()> {
        self.string()?;
        // Copy the function's first and last line, its numbers of upvalues and parameters, and whether it takes `...`.
        self.bytes(4 + 4 + 3)?;
        let registers = *self.take(1)?.first()?;
        let code = self.take_words()?;
        let (constants, is_long) = self.take_constants()?;

        let mut new = Code { words: Vec::new(), starts: Vec::new(), spare: registers.into(), is_long };
        new.rewrite(&code, is_main)?;
        let added = if new.words.len() > code.len() { METER_REGISTERS } else { 0 };
        self.out.push(registers.checked_add(added).filter(|&registers| registers <= REGISTERS_MAX)?);
        self.put(new.words.len())?;
        self.out.extend(new.words.iter().flat_map(|word| word.to_ne_bytes()));
        self.put(new.is_long.len() + METER_NAMES.len())?;
        self.out.extend_from_slice(constants);
        for name in METER_NAMES {
            self.out.push(STRING_TAG);
            self.out.extend((name.len() + 1).to_ne_bytes());
            self.out.extend(name.bytes().chain([0]));
        }
        for _ in 0..self.count()? {
            self.function(false)?;
        }
        self.debug_information(&new.starts)
    }

    /// Copies the debug information, adjusted for the inserted instructions: the line of each instruction, the scope of
    /// each local, and the names of upvalues.
    fn debug_information(&mut self, starts: &[usize]) -> Option<()> {
        let lines = self.take_words()?;
        self.put(*starts.get(lines.len())?)?;
        for (line, pair) in lines.iter().zip(starts.windows(2)) {
            self.out.extend((pair[0]..pair[1]).flat_map(|_| line.to_ne_bytes()));
        }
        for _ in 0..self.count()? {
            self.string()?;
            for _ in 0..2 {
                let old = self.take_word()? as usize;
                self.put(*starts.get(old)?)?;
            }
        }
        (0..self.count()?).try_for_each(|_| self.string())
    }

    fn string(&mut self) -> Option<()> {
        let length = usize::from_ne_bytes(self.bytes(size_of::<usize>())?.try_into().ok()?);
        self.bytes(length).map(drop)
    }

    fn count(&mut self) -> Option<u32> {
        Some(u32::from_ne_bytes(self.bytes(4)?.try_into().ok()?))
    }

    fn bytes(&mut self, length: usize) -> Option<&'a [u8]> {
        self.take(length).inspect(|bytes| self.out.extend_from_slice(bytes))
    }

    fn put(&mut self, number: usize) -> Option<()> {
        self.out.extend(u32::try_from(number).ok()?.to_ne_bytes());
        Some(())
    }

    /// Reads a function's constants. Returns their bytes, and for each whether it is a long string.
    fn take_constants(&mut self) -> Option<(&'a [u8], Vec<bool>)> {
        let count = self.take_word()?;
        let all = self.rest;
        let mut is_long = Vec::new();
        for _ in 0..count {
            let length = match *self.take(1)?.first()? {
                0 => 0,
                1 => size_of::<bool>(),
                3 => size_of::<f64>(),
                STRING_TAG => usize::from_ne_bytes(self.take(size_of::<usize>())?.try_into().ok()?),
                _ => return None,
            };
            self.take(length)?;
            is_long.push(length > SHORT_BYTES);
        }
        Some((&all[..all.len() - self.rest.len()], is_long))
    }

    fn take_words(&mut self) -> Option<Vec<u32>> {
        (0..self.take_word()?).map(|_| self.take_word()).collect()
    }

    fn take_word(&mut self) -> Option<u32> {
        Some(u32::from_ne_bytes(self.take(4)?.try_into().ok()?))
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..length)
    }
}

/// The new instructions of one function.
struct Code {
    words: Vec<u32>,
    /// For each original instruction, and for the end of the code, the index in `words` at which its replacement
    /// begins.
    starts: Vec<usize>,
    /// The first register that the function does not use.
    spare: u32,
    /// For each constant, whether it is a long string.
    is_long: Vec<bool>,
}

impl Code {
    fn rewrite(&mut self, code: &[u32], is_main: bool) -> Option<()> {
        let mut jumps = Vec::new();
        // For each register, whether it was loaded from a global or from a field of one, and so probably holds a
        // library function.
        let mut is_library = [false; 512];
        let mut is_data = false;
        for (at, &word) in code.iter().enumerate() {
            self.starts.push(self.words.len());
            if std::mem::take(&mut is_data) {
                self.words.push(word);
                continue;
            }
            let (opcode, a, b, c) = (word & 0x3f, word >> 6 & 0xff, word >> 23, word >> 14 & 0x1ff);
            match opcode {
                GETGLOBAL => is_library[a as usize] = true,
                GETTABLE => is_library[a as usize] = is_library[b as usize],
                MOVE | GETUPVAL | SELF | CALL | CLOSURE => is_library[a as usize] = false,
                JMP | FORLOOP | FORPREP => jumps.push(at),
                // If C is 0, the next word is not an instruction but the batch number of a large table constructor.
                SETLIST => is_data = c == 0,
                LT | LE if self.may_be_long(b) && self.may_be_long(c) => {
                    self.call(Meter::Compared, &[b, c])?;
                }
                VARARG if b == 0 => {
                    self.load(Meter::Passed)?;
                    self.words.extend([narrow(VARARG, self.spare + 1, 0, 0), narrow(CALL, self.spare, 0, 1)]);
                }
                _ => {}
            }
            // In Redis, library functions are written in C, so a tail call of one keeps the caller's frame, and its
            // errors have a line number. Here many are written in Lua, so such a tail call becomes a plain call. That
            // is safe because a RETURN follows every tail call.
            let keeps_frame = opcode == TAILCALL && (is_main || is_library[a as usize]);
            self.words.push(if keeps_frame { narrow(CALL, a, b, 0) } else { word });
            if opcode == CONCAT {
                self.call(Meter::Joined, &[a])?;
            }
        }
        self.starts.push(self.words.len());
        for at in jumps {
            let target = (at + 1 + (code[at] >> 14) as usize).checked_sub(JUMP_BIAS)?;
            let operand = (self.starts.get(target)? + JUMP_BIAS).checked_sub(self.starts[at] + 1)?;
            self.words[self.starts[at]] = wide(code[at] & 0x3f, code[at] >> 6 & 0xff, operand)?;
        }
        Some(())
    }

    fn call(&mut self, meter: Meter, operands: &[u32]) -> Option<()> {
        self.load(meter)?;
        for (register, &operand) in (self.spare + 1..).zip(operands) {
            self.words.push(match operand.checked_sub(FIRST_CONSTANT) {
                Some(constant) => wide(LOADK, register, constant as usize)?,
                None => narrow(MOVE, register, operand, 0),
            });
        }
        self.words.push(narrow(CALL, self.spare, operands.len() as u32 + 1, 1));
        Some(())
    }

    fn load(&mut self, meter: Meter) -> Option<()> {
        self.words.push(wide(GETGLOBAL, self.spare, self.is_long.len() + meter as usize)?);
        Some(())
    }

    fn may_be_long(&self, operand: u32) -> bool {
        let constant = operand.checked_sub(FIRST_CONSTANT);
        constant.is_none_or(|constant| self.is_long.get(constant as usize) == Some(&true))
    }
}

fn narrow(opcode: u32, a: u32, b: u32, c: u32) -> u32 {
    opcode | a << 6 | c << 14 | b << 23
}

fn wide(opcode: u32, a: u32, operand: usize) -> Option<u32> {
    let operand = u32::try_from(operand).ok().filter(|&operand| operand <= WIDE_OPERAND_MAX)?;
    Some(opcode | a << 6 | operand << 14)
}
