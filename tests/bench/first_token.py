"""Loads the language model in a directory with Transformers, and prints the first token of its answer. starting.py runs it."""
import sys

from transformers import AutoModelForCausalLM, AutoTokenizer

tokenizer = AutoTokenizer.from_pretrained(sys.argv[1])
model = AutoModelForCausalLM.from_pretrained(sys.argv[1])

prompt = tokenizer("The capital of France is", return_tensors="pt")
tokens = model.generate(**prompt, max_new_tokens=1, do_sample=False)
print(tokenizer.decode(tokens[0, -1]))
